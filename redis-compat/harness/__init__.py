"""The modules that start servers, talk to them and inject faults, for all tests and benchmarks."""
