/**
 * Caches decoded disk addresses. Meta repeats the same few in every reply, and decoding their strings caused a sixth of
 * a small get's garbage. The generated code looks up `decode` on each use, so it can be replaced; a test checks that.
 *
 * Invariant: a cached address equals what the generated code decodes, and is frozen because it is shared.
 */

import protobuf from 'protobufjs/minimal.js'
import type { holdfast } from './gen/holdfast.js'

type DiskAddress = holdfast.v1.DiskAddress & holdfast.v1.DiskAddress.$Shape
type Codec = typeof holdfast.v1.DiskAddress

interface Known {
  readonly bytes: Uint8Array
  readonly address: DiskAddress
}

/** Size of the direct-mapped cache, a power of two. Colliding disks evict each other. */
const slots = 1024
const bytesMax = 1024

function isAt(bytes: Uint8Array, buffer: Uint8Array, from: number): boolean {
  for (let i = 0; i < bytes.length; i++) if (bytes[i] !== buffer[from + i]) return false
  return true
}

/** Installs the cache in the generated codec. */
export function cacheDiskAddresses(codec: Codec): void {
  const known: (Known | undefined)[] = Array.from({ length: slots })
  const { decode } = codec
  codec.decode = (reader, length, ...rest) => {
    if (!(reader instanceof protobuf.Reader) || length === undefined || length < 3 || length > bytesMax) {
      return decode(reader, length, ...rest)
    }
    const { buf, pos } = reader
    if (pos + length > reader.len) return decode(reader, length, ...rest)
    // The message begins with the disk number.
    const slot = ((buf[pos + 1] as number) + (buf[pos + 2] as number) * 128) % slots
    const before = known[slot]
    if (before !== undefined && before.bytes.length === length && isAt(before.bytes, buf, pos)) {
      reader.pos = pos + length
      return before.address
    }
    const bytes = new Uint8Array(buf.subarray(pos, pos + length))
    const address = decode(reader, length, ...rest)
    Object.freeze(address.addresses)
    known[slot] = { bytes, address: Object.freeze(address) }
    return address
  }
}
