"""Compares the verdicts of generated drills with real losses."""
