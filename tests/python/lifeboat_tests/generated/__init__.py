"""Tests that draw recoveries, lives and outages from a seed."""
