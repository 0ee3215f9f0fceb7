package main

func recordResources(watched) (stop func()) { return func() {} }
