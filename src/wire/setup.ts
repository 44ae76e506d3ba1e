/**
 * Configures protobufjs before the generated code loads. Without Long, 64-bit fields decode to plain numbers. Values
 * from 2^53 would be rounded silently, so every counter from outside must pass `safeCounter` (checks.ts).
 */

import protobuf from 'protobufjs/minimal.js'

protobuf.util.Long = null as never
protobuf.configure()

const { prototype } = protobuf.Reader
const readAny = prototype.uint64

/**
 * Decodes values below 2^49 without the temporary object that protobufjs allocates, which caused a fifteenth of a small
 * get's garbage. Larger and malformed values use the original.
 */
prototype.uint64 = function uint64(this: protobuf.Reader): ReturnType<typeof readAny> {
  const { buf, len } = this
  let value = 0
  let at = this.pos
  for (let factor = 1; at < len && factor <= 2 ** 42; factor *= 128) {
    const byte = buf[at++] as number
    value += (byte & 127) * factor
    if (byte < 128) {
      this.pos = at
      return value as never
    }
  }
  return readAny.call(this)
}
