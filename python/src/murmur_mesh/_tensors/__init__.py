"""Reads and changes tensors on any device. The client of a user's loop and the backend's worker both build on it."""
