/** Memory for direct I/O: its alignment and size. */

import { closeSync, openSync, readSync } from 'node:fs'
import { expect } from 'chai'
import { addressByLinux, alignedMemory, hugeMemory, hugePageBytes } from '../../../src/drivers/fs/aligned-memory.ts'

/** Reads the memory of this process at an address. */
function peek(address: number, length: number): string {
  const fd = openSync('/proc/self/mem', 'r')
  try {
    const found = Buffer.alloc(length)
    readSync(fd, found, 0, length, address)
    return found.toString()
  } finally {
    closeSync(fd)
  }
}

describe('aligned memory', () => {
  it('starts at a huge page boundary if the system exposes addresses, and is unavailable otherwise', () => {
    const memory = hugeMemory(hugePageBytes + 4096)
    const isTold = addressByLinux(new ArrayBuffer(4096)) !== undefined
    expect(memory !== undefined).to.equal(isTold)
    if (memory === undefined) return
    const address = (addressByLinux(memory.buffer as ArrayBuffer) as number) + memory.byteOffset
    memory.set(Buffer.from('it is here'))
    expect([address % hugePageBytes, peek(address, 10)]).to.deep.equal([0, 'it is here'])
  })

  it('has its size and is all zeros, wherever it was allocated', () => {
    for (const address of [0, 16, hugePageBytes - 16, 2 ** 46 + 4112]) {
      const memory = hugeMemory(hugePageBytes, (buffer) => {
        new Uint8Array(buffer, 0, 256).fill(1)
        return address
      }) as Uint8Array
      expect([(address + memory.byteOffset) % hugePageBytes, memory.includes(1)]).to.deep.equal([0, false])
      expect(memory.length).to.equal(hugePageBytes)
    }
    expect(hugeMemory(hugePageBytes, () => undefined)).to.equal(undefined)
    expect([4096, 3 * hugePageBytes].map((size) => alignedMemory(size).length)).to.deep.equal([4096, 3 * hugePageBytes])
  })
})
