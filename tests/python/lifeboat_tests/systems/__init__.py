"""Tests of the commands for all accounts of a system."""
