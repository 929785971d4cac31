"""Reruns a passing test with a fault at each point of its progress. Nothing here knows of pytest.

A *point* is a moment that every run of a test reaches, such as the second commit of a group. A *fault* is a kind of
failure at a point, and a *schedule* is the faults of one run.

These modules do no I/O:

- ``catalogue``: the kinds of faults;
- ``tokens``: points, faults and their text form;
- ``trace``: what a run recorded, and how it ended;
- ``counting``, ``groups``, ``injection`` and ``actions``: decide for each request where a fault falls and what it does;
- ``candidates`` and ``search``: choose the schedules, shrink failures and confirm them;
- ``differences``, ``diagnosis`` and ``defects``: classify a failure;
- ``report``: the texts.

``messages``, ``conductor`` and ``contents`` connect them to running clusters. The callers are ``_plugin.explore`` and
``_cli.run_explore``, which start the runs.
"""
