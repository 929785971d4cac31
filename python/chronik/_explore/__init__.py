"""Reruns a passing test with a fault at each point of its progress. Nothing here knows of pytest.

A *point* is a moment that every run of a test reaches, such as the second commit of a group. A *fault* is a kind of
failure at a point, and a *schedule* is the faults of one run.

These modules do no I/O:

- ``roles`` and ``catalogue``: the errors of leaders and coordinators, and the kinds of faults;
- ``tokens``: points, faults and their text form;
- ``trace``: what a run recorded, and how it ended;
- ``counting``, ``groups`` and ``injection``: decide for each request whether a fault falls;
- ``effects`` and ``pauses``: what the fault does;
- ``settings``, ``candidates``, ``novelty`` and ``search``: choose the schedules, shrink failures and confirm them;
- ``differences``, ``diagnosis`` and ``defects``: collect the evidence about a failure;
- ``acceptance``: decides whether a failure counts, and whether a run can end early;
- ``report``: the texts.

``known`` reads and writes the baseline file.

``messages``, ``conductor`` and ``changes`` connect them to running clusters. The callers are
``_plugin.explore`` and ``_cli.run_explore``, which start the runs.
"""
