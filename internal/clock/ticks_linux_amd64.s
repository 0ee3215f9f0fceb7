#include "textflag.h"

// func counter() Ticks
TEXT ·counter(SB), NOSPLIT, $0-8
	RDTSC
	SHLQ $32, DX
	ORQ  DX, AX
	MOVQ AX, ret+0(FP)
	RET

// func Tick() Ticks
TEXT ·Tick(SB), NOSPLIT, $0-8
	CMPB ·useTSC(SB), $0
	JEQ  runtime
	RDTSC
	SHLQ $32, DX
	ORQ  DX, AX
	MOVQ AX, ret+0(FP)
	RET

runtime:
	JMP ·runtimeTicks(SB)
