package main

type logsCmd struct{}

// Run implements the subcommand.
func (*logsCmd) Run(*env) error { return nil }
