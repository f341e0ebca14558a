"""Servers with accounts, and the clients and proxies that cases use with them."""
