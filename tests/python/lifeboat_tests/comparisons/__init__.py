"""Measurements of `servers compare`."""
