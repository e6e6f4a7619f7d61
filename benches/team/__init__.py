"""The parts of sharing.py. `source` changes a broker, `observer` watches it, and both write the `ledger`. `judge` compares that with what `readers` and `followers` got."""
