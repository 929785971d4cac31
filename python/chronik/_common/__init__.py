"""Small helpers that every other package may import: an unpatchable clock, durations, hooks and suggestions."""
