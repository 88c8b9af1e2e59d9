"""The groups of peers_bench, their loads and statistics, and the load generator quorate-latency."""
