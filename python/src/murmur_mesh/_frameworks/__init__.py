"""Connects training frameworks to a swarm."""
