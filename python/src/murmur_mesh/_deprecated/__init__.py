"""Deprecated: ends loops that use neither `swarm.batches` nor `swarm.progress`, without costing them their save.

It stays for released scripts, and is the only code that reads a script's source. Do not teach it further cases.
"""
