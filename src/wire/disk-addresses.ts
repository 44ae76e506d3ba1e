/**
 * Caches decoded disk addresses. Meta repeats the same few in every reply, and decoding their strings caused a sixth of
 * a small get's garbage. The generated code looks up `decode` on each use, so it can be replaced; a test checks that.
 *
 * A capability differs in every reply. It is the last field, so the cache holds only the bytes before it.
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

/** Field 8 (`capability`), length-delimited. */
const tagCapability = 0x42

/** Where the capability's tag is, if that field ends the message at `end`. Otherwise `end`. Moves the reader. */
function capabilityAt(reader: protobuf.Reader, end: number): number {
  while (reader.pos < end) {
    const at = reader.pos
    const tag = reader.uint32()
    reader.skipType(tag & 7)
    if (tag === tagCapability && reader.pos === end) return at
  }
  return end
}

/** True if the message is `bytes` followed by only a capability. */
function precedesCapability(bytes: Uint8Array, reader: protobuf.Reader, end: number): boolean {
  const { buf, pos } = reader
  const at = pos + bytes.length
  if (at >= end || !isAt(bytes, buf, pos)) return false
  reader.pos = at
  const found = capabilityAt(reader, end)
  reader.pos = pos
  return found === at
}

/** Capabilities that arrive together share a small slab, because a backing store for each costs several microseconds. */
const slabBytes = 4096
let slab = new ArrayBuffer(slabBytes)
let slabUsed = 0

/** Copies a capability, so that a cached manifest does not retain the message buffer. */
function keep(capability: Uint8Array): Uint8Array {
  if (slabUsed + capability.length > slabBytes) {
    slab = new ArrayBuffer(slabBytes)
    slabUsed = 0
  }
  const copy = new Uint8Array(slab, slabUsed, capability.length)
  copy.set(capability)
  slabUsed += capability.length
  return copy
}

/** Field by field, because the generated constructor copies properties several times slower. */
function withCapability(codec: Codec, shared: DiskAddress, capability: Uint8Array): DiskAddress {
  const address = new codec() as DiskAddress
  address.disk = shared.disk
  address.node = shared.node
  address.addresses = shared.addresses
  address.zone = shared.zone
  address.health = shared.health
  address.generation = shared.generation
  address.addressProblem = shared.addressProblem
  address.capability = capability
  return address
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
    const end = pos + length
    let entry = before
    if (entry === undefined || !precedesCapability(entry.bytes, reader, end)) {
      const at = capabilityAt(reader, end)
      reader.pos = pos
      const address = decode(reader, at - pos, ...rest)
      Object.freeze(address.addresses)
      entry = { bytes: new Uint8Array(buf.subarray(pos, at)), address: Object.freeze(address) }
      known[slot] = entry
      if (at === end) return entry.address
    }
    reader.pos = pos + entry.bytes.length
    reader.uint32()
    return withCapability(codec, entry.address, keep(reader.bytes()))
  }
}
