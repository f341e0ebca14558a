"""Drawn disasters, after which a plain client follows the plans of `triage`."""
