"""Drills on a real Kubernetes. They need only the standard library."""
