"""Cases for the Python client. `tests/drills/clients/python.rs` runs them with pytest."""
