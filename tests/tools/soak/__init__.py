"""Soak test: careless clients age three servers with a memory limit, next to an application whose history is checked.

`make soak` runs the tool (`python -m tests.tools.soak`), and `test_soak.py` runs a short version. It needs Linux.
"""
