;; Multiplication in GF(256) with the polynomial 0x11d, on 16 bytes at once.
;;
;; A product is linear in the bits of the byte: factor * byte = factor * low nibble + factor * (high nibble << 4).
;; Each term is a lookup in a table of 16 bytes, which is one swizzle.
(module
  ;; One page for a piece of the target, and one for a piece of a source.
  (memory (export "memory") 2 2)

  ;; Multiplies each byte by the factor, one bit of the factor at a time.
  (func $times (param $bytes v128) (param $factor i32) (result v128)
    (local $product v128)
    (loop $bits
      (if (i32.and (local.get $factor) (i32.const 1))
        (then (local.set $product (v128.xor (local.get $product) (local.get $bytes)))))
      ;; Doubles the bytes, and reduces those whose top bit was set.
      (local.set $bytes
        (v128.xor
          (i8x16.shl (local.get $bytes) (i32.const 1))
          (v128.and (i8x16.shr_s (local.get $bytes) (i32.const 7)) (i8x16.splat (i32.const 0x1d)))))
      (br_if $bits (local.tee $factor (i32.shr_u (local.get $factor) (i32.const 1)))))
    (local.get $product))

  ;; Adds factor * source to the target. The length is above 0, and is rounded up to a multiple of 16.
  (func (export "addProduct") (param $factor i32) (param $length i32)
    (local $at i32) (local $low v128) (local $high v128) (local $nibble v128) (local $bytes v128)
    (local.set $nibble (i8x16.splat (i32.const 0x0f)))
    (local.set $bytes (v128.const i8x16 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15))
    (local.set $low (call $times (local.get $bytes) (local.get $factor)))
    (local.set $high (call $times (i8x16.shl (local.get $bytes) (i32.const 4)) (local.get $factor)))
    (loop $vectors
      (local.set $bytes (v128.load offset=65536 (local.get $at)))
      (v128.store (local.get $at)
        (v128.xor
          (v128.load (local.get $at))
          (v128.xor
            (i8x16.swizzle (local.get $low) (v128.and (local.get $bytes) (local.get $nibble)))
            ;; x86 has no shift of single bytes, so this shifts pairs and masks.
            (i8x16.swizzle (local.get $high)
              (v128.and (i16x8.shr_u (local.get $bytes) (i32.const 4)) (local.get $nibble))))))
      (br_if $vectors (i32.lt_u (local.tee $at (i32.add (local.get $at) (i32.const 16))) (local.get $length))))))
