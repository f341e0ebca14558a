"""Tests of the commands, one package for each. A plain client is their oracle."""
