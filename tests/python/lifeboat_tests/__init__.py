"""The Python of the tests. It shares no code with Lifeboat."""
