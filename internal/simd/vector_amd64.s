#include "go_asm.h"
#include "textflag.h"

// BROADCAST fills each 32-bit lane of a register with a constant.
#define BROADCAST(value, low, whole) MOVL $value, AX; VMOVD AX, low; VPBROADCASTD low, whole

// The number of set bits of each 4-bit value.
DATA nibbleOnes<>+0(SB)/8, $0x0302020102010100
DATA nibbleOnes<>+8(SB)/8, $0x0403030203020201
GLOBL nibbleOnes<>(SB), RODATA|NOPTR, $16

// COUNT adds the set bits of each of 32 bytes to the bytes of Y3, by looking up both of its halves.
#define COUNT(offset) \
	VMOVDQU offset(SI), Y4; \
	VPSRLW  $4, Y4, Y5;     \
	VPAND   Y1, Y4, Y4;     \
	VPAND   Y1, Y5, Y5;     \
	VPSHUFB Y4, Y0, Y4;     \
	VPSHUFB Y5, Y0, Y5;     \
	VPADDB  Y4, Y5, Y4;     \
	VPADDB  Y4, Y3, Y3

// func onesCountAVX2(b *byte, n int) int
TEXT ·onesCountAVX2(SB), NOSPLIT, $0-24
	MOVQ           b+0(FP), SI
	MOVQ           n+8(FP), CX
	VBROADCASTI128 nibbleOnes<>(SB), Y0
	BROADCAST(0x0f0f0f0f, X1, Y1)
	VPXOR          Y2, Y2, Y2           // four sums
	VPXOR          Y6, Y6, Y6

loop:
	VPXOR   Y3, Y3, Y3
	COUNT(0)
	COUNT(32)
	COUNT(64)
	COUNT(96)
	VPSADBW Y6, Y3, Y3
	VPADDQ  Y3, Y2, Y2
	ADDQ    $128, SI
	SUBQ    $128, CX
	JNZ     loop

	VEXTRACTI128 $1, Y2, X3
	VPADDQ       X3, X2, X2
	VPEXTRQ      $1, X2, BX
	VMOVQ        X2, AX
	ADDQ         BX, AX
	VZEROUPPER
	MOVQ         AX, ret+16(FP)
	RET

// APPLY is Op.of for 32 bytes.
#define APPLY(offset) \
	VMOVDQU offset(SI), Y4;     \
	VPAND   Y3, Y4, Y5;         \
	VPAND   Y2, Y4, Y4;         \
	VPXOR   Y1, Y5, Y5;         \
	VPXOR   Y0, Y4, Y4;         \
	VPAND   offset(DI), Y5, Y5; \
	VPXOR   Y5, Y4, Y4;         \
	VMOVDQU Y4, offset(DI)

// func applyAVX2(op *Op, x, y *byte, n int)
TEXT ·applyAVX2(SB), NOSPLIT, $0-32
	MOVQ         op+0(FP), AX
	MOVQ         x+8(FP), DI
	MOVQ         y+16(FP), SI
	MOVQ         n+24(FP), CX
	VPBROADCASTQ Op_one(AX), Y0
	VPBROADCASTQ Op_x(AX), Y1
	VPBROADCASTQ Op_y(AX), Y2
	VPBROADCASTQ Op_both(AX), Y3

loop:
	APPLY(0)
	APPLY(32)
	ADDQ $64, SI
	ADDQ $64, DI
	SUBQ $64, CX
	JNZ  loop
	VZEROUPPER
	RET

// A shuffle that gives each three of 24 bytes a 32-bit lane. The halves of its input are the bytes 0 to 15 and 8 to 23.
DATA triples<>+0(SB)/8, $0x8005040380020100
DATA triples<>+8(SB)/8, $0x800b0a0980080706
DATA triples<>+16(SB)/8, $0x8009080780060504
DATA triples<>+24(SB)/8, $0x800f0e0d800c0b0a
GLOBL triples<>(SB), RODATA|NOPTR, $32

// func maxSixBitAVX2(dst, packed *byte, n int)
TEXT ·maxSixBitAVX2(SB), NOSPLIT, $0-24
	MOVQ    dst+0(FP), DI
	MOVQ    packed+8(FP), SI
	MOVQ    n+16(FP), CX
	VMOVDQU triples<>(SB), Y0
	BROADCAST(0x003f003f, X1, Y1)
	BROADCAST(0x3f003f00, X2, Y2)

loop:
	VMOVDQU     (SI), X3
	VINSERTI128 $1, 8(SI), Y3, Y3
	VPSHUFB     Y0, Y3, Y3
	VPSLLD      $4, Y3, Y4
	VPBLENDW    $0xaa, Y4, Y3, Y3 // two numbers in each 16-bit lane
	VPSLLW      $2, Y3, Y4
	VPAND       Y1, Y3, Y3
	VPAND       Y2, Y4, Y4
	VPOR        Y4, Y3, Y3
	VPMAXUB     (DI), Y3, Y3
	VMOVDQU     Y3, (DI)
	ADDQ        $24, SI
	ADDQ        $32, DI
	SUBQ        $32, CX
	JNZ         loop
	VZEROUPPER
	RET

// A shuffle that joins the low three bytes of four 32-bit lanes.
DATA joinTriples<>+0(SB)/8, $0x0908060504020100
DATA joinTriples<>+8(SB)/8, $0x808080800e0d0c0a
GLOBL joinTriples<>(SB), RODATA|NOPTR, $16

// func packSixBitAVX2(packed, src *byte, n int)
TEXT ·packSixBitAVX2(SB), NOSPLIT, $0-24
	MOVQ           packed+0(FP), DI
	MOVQ           src+8(FP), SI
	MOVQ           n+16(FP), CX
	VBROADCASTI128 joinTriples<>(SB), Y0
	BROADCAST(0x40014001, X1, Y1)
	BROADCAST(0x10000001, X2, Y2)

loop:
	VPMADDUBSW   (SI), Y1, Y3   // two numbers in each 16-bit lane
	VPMADDWD     Y2, Y3, Y3     // four in each 32-bit lane
	VPSHUFB      Y0, Y3, Y3
	VEXTRACTI128 $1, Y3, X4
	VMOVDQU      X3, (DI)
	VMOVQ        X4, 12(DI)
	VPEXTRD      $2, X4, 20(DI)
	ADDQ         $32, SI
	ADDQ         $24, DI
	SUBQ         $32, CX
	JNZ          loop
	VZEROUPPER
	RET
