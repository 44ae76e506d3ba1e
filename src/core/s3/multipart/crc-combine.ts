/**
 * Computes the CRC of a concatenation from the CRCs and lengths of its pieces, so that a multipart upload gets a
 * full-object checksum without reading its bytes again.
 *
 * For a CRC whose initial value equals its final XOR, crc(A + B) = crc(A) * x^(8 * |B|) + crc(B) modulo the polynomial.
 * Values are bit-reflected: the highest bit is the coefficient of x^0.
 */

const crcs = {
  CRC32: { bits: 32n, polynomial: 0xedb8_8320n },
  CRC32C: { bits: 32n, polynomial: 0x82f6_3b78n },
  CRC64NVME: { bits: 64n, polynomial: 0x9a6c_9329_ac4b_c9b5n },
} as const

export type CrcAlgorithm = keyof typeof crcs
type Crc = (typeof crcs)[CrcAlgorithm]

export function isCrc(algorithm: string): algorithm is CrcAlgorithm {
  return Object.hasOwn(crcs, algorithm)
}

function multiply({ bits, polynomial }: Crc, a: bigint, b: bigint): bigint {
  let product = 0n
  let term = b
  for (let bit = 1n << (bits - 1n); bit > 0n; bit >>= 1n) {
    if ((a & bit) !== 0n) product ^= term
    term = (term & 1n) === 0n ? term >> 1n : (term >> 1n) ^ polynomial
  }
  return product
}

/** Returns a function for x^(8 * length). It keeps its results, because most parts of an upload have one length. */
function shifts(crc: Crc): (length: number) => bigint {
  const known = new Map([
    [0, 1n << (crc.bits - 1n)],
    [1, 1n << (crc.bits - 9n)],
  ])
  const shift = (length: number): bigint => {
    let value = known.get(length)
    if (value === undefined) {
      const lower = 2 ** Math.floor(Math.log2(length - 1))
      value = multiply(crc, shift(lower), shift(length - lower))
      known.set(length, value)
    }
    return value
  }
  return shift
}

/** Each `crc` and the result are big-endian, as S3 encodes them. */
export function combineCrcs(
  algorithm: CrcAlgorithm,
  pieces: readonly { readonly crc: Uint8Array; readonly length: number }[],
): Uint8Array {
  const crc = crcs[algorithm]
  const shift = shifts(crc)
  let whole = 0n
  for (const piece of pieces) {
    const value = piece.crc.reduce((sum, byte) => (sum << 8n) | BigInt(byte), 0n)
    whole = multiply(crc, shift(piece.length), whole) ^ value
  }
  const length = Number(crc.bits) / 8
  return Uint8Array.from({ length }, (_, i) => Number((whole >> BigInt(8 * (length - 1 - i))) & 0xffn))
}
