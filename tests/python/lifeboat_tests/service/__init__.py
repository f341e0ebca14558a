"""Tests of `delivery`, of the faults of clients, and of the plugin for pytest."""
