// OpenSSL, and therefore Redis, accepts certificates with negative serial numbers.

//go:debug x509negativeserial=1

package main
