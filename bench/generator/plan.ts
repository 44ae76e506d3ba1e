/** What the generator stores. Everything about an object follows from its number, so no process keeps a list. */

import { blockSumsOf, chunkRoot, type Sum } from '../../src/core/chunk/sums.ts'
import { bucketPath, keyOf, type StoredObject } from '../s3/client.ts'
import { type Payload, piecesOf, useFixedPayloads } from '../s3/payload.ts'

useFixedPayloads()

export const objectBytes = 32
export const bucket: string = bucketPath.slice(1)

export interface PlannedDisk {
  readonly path: string
  readonly id: string
  readonly disk: number
  readonly generation: number
}

export interface Plan {
  readonly objects: number
  /** Object n has the one chunk `firstChunk + n`. */
  readonly firstChunk: number
  /** Each chunk has a replica on one disk of each machine. */
  readonly machines: readonly (readonly PlannedDisk[])[]
}

export interface GeneratedChunk {
  readonly content: Uint8Array
  readonly blockSums: Uint8Array
  readonly root: Uint8Array
}

/** Scatters consecutive numbers over 32 bits, differently for each `stream`. */
export function scatter(number: number, stream: number): number {
  const first = Math.imul(number + 1, 0x9e3779b1) + Math.imul(stream, 0x7f4a7c15)
  const second = Math.imul(first ^ (first >>> 15), 0x2c1b3c6d)
  return (second ^ (second >>> 16)) >>> 0
}

export function diskOf({ machines }: Plan, machine: number, number: number): PlannedDisk {
  const disks = machines[machine] ?? []
  return disks[scatter(number, machine) % disks.length] as PlannedDisk
}

/** Contents repeat after this many objects. That is too far apart for LevelDB's compression. */
const contents = 65_521
const payloadOf = (number: number): Payload => ({ start: (number % contents) * objectBytes, bytes: objectBytes })

export const generatedKey = (number: number): string => keyOf('path/to/objects', number)

export function generatedObject(number: number): StoredObject {
  return { path: `${bucketPath}/${generatedKey(number)}`, payload: payloadOf(number) }
}

export function generatedChunks(sum: Sum): (number: number) => GeneratedChunk {
  const known: GeneratedChunk[] = []
  const compute = (number: number): GeneratedChunk => {
    const content = Buffer.concat([...piecesOf(payloadOf(number))])
    const blockSums = blockSumsOf(sum, content)
    return { content, blockSums, root: chunkRoot(sum, objectBytes, blockSums) }
  }
  return (number) => (known[number % contents] ??= compute(number))
}
