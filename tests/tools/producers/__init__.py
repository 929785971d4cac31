"""The measurements of `make bench` in which real producers write to three server processes."""
