/** Reads the parts of an object from the answer to GetObjectAttributes. */

import { type Checksum, checksumAlgorithms } from '../../../model/objects/attributes.ts'
import type { XmlElement } from '../xml.ts'
import { childOf, childrenOf, invalidAnswer, textOf } from './document.ts'

export interface RemotePart {
  /** An upload may skip numbers. */
  readonly number: number
  readonly size: number
  readonly checksum: Checksum | undefined
}

export const partNumberMax = 10_000

/** MinIO encrypts in packages of 64 KiB, and adds 32 bytes to each. */
const sealing = { packageBytes: 65_536 + 32, overhead: 32 }

function checksumOf(part: XmlElement): Checksum | undefined {
  for (const algorithm of checksumAlgorithms) {
    const value = textOf(part, `Checksum${algorithm}`)
    if (value !== undefined) return { algorithm, type: 'FULL_OBJECT', value }
  }
  return undefined
}

/** One page. Throws CORRUPT unless the numbers ascend from `after`. */
export function readParts(attributes: XmlElement, after: number): RemotePart[] {
  let last = after
  return childrenOf(childOf(attributes, 'ObjectParts'), 'Part').map((part) => {
    const [number, size] = [Number(textOf(part, 'PartNumber')), Number(textOf(part, 'Size'))]
    if (![number, size].every(Number.isSafeInteger) || number <= last || number > partNumberMax || size < 0) {
      throw invalidAnswer('a part has a bad number or size')
    }
    last = number
    return { number, size, checksum: checksumOf(part) }
  })
}

/** The parts with sizes that add up to the object's, or undefined. MinIO lists the sizes after encryption and compression. */
export function fittedParts(parts: readonly RemotePart[], size: number): readonly RemotePart[] | undefined {
  const plain = parts.map((part) => ({
    ...part,
    size: part.size - Math.ceil(part.size / sealing.packageBytes) * sealing.overhead,
  }))
  return [parts, plain].find(
    (all) => all.every((part) => part.size >= 0) && all.reduce((sum, part) => sum + part.size, 0) === size,
  )
}
