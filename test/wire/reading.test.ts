/** The replacements for parts of protobufjs decode the same values as the originals. */

import { expect } from 'chai'
import protobuf from 'protobufjs/minimal.js'
import { v1 } from '../../src/wire/messages.ts'

function address(disk: number, health = 'up'): Uint8Array {
  const addresses = ['10.0.0.1:7403', 'storage-1:7403']
  return v1.DiskAddress.encode({ disk, node: `s${disk}`, addresses, zone: 'z1', health, generation: 3 }).finish()
}

describe('wire/setup', () => {
  it('reads counters of every length, and nothing past the end', () => {
    const values = [0, 1, 127, 128, 2 ** 14, 2 ** 28 - 1, 2 ** 28, 2 ** 32, 2 ** 42, 2 ** 49 - 1, 2 ** 49, 2 ** 53 - 1]
    for (const value of values) {
      const bytes = protobuf.Writer.create().uint64(value).uint32(9).finish()
      const reader = protobuf.Reader.create(bytes)
      expect(reader.uint64()).to.equal(value)
      expect(reader.uint32(), `what follows ${value}`).to.equal(9)
      const cut = protobuf.Reader.create(bytes.subarray(0, bytes.length - 2))
      if (value >= 128) expect(() => cut.uint64(), `${value} cut short`).to.throw()
    }
    expect(() => protobuf.Reader.create(new Uint8Array(11).fill(0xff)).uint64()).to.throw()
  })
})

describe('wire/disk-addresses', () => {
  const pageOf = (...disks: Uint8Array[]): Uint8Array => {
    const writer = protobuf.Writer.create()
    for (const bytes of disks) writer.uint32(2 * 8 + 2).bytes(bytes)
    return writer.finish()
  }
  const read = (bytes: Uint8Array): readonly unknown[] => v1.ManifestPageReply.decode(bytes).disks

  it('reuses the object for an unchanged address, and creates a new one for a changed address', () => {
    const first = read(pageOf(address(1), address(2)))
    const second = read(pageOf(address(2), address(1, 'no'), address(1 + 1024)))
    expect(second[0]).to.equal(first[1])
    expect(first[0]).to.include({ disk: 1, node: 's1', zone: 'z1', health: 'up', generation: 3 })
    expect(first[0]).to.have.deep.property('addresses', ['10.0.0.1:7403', 'storage-1:7403'])
    expect(second[1]).to.include({ disk: 1, health: 'no' })
    expect(second[2]).to.include({ disk: 1025, node: 's1025' })
  })

  it('shares the fields of an address whose capability changes, and gives each reply its own capability', () => {
    const field = (...bytes: number[]): Uint8Array => Uint8Array.of(0x42, bytes.length, ...bytes)
    const one = (...parts: Uint8Array[]) => v1.ManifestPageReply.decode(pageOf(Buffer.concat(parts))).disks[0]
    const [first, second, none] = [one(address(5), field(1, 2)), one(address(5), field(3)), one(address(5))]
    expect([first, second, none].map((disk) => [...(disk?.capability ?? [])])).to.deep.equal([[1, 2], [3], []])
    expect(second).to.include({ disk: 5, node: 's5', zone: 'z1', health: 'up', generation: 3 })
    expect(second?.addresses).to.equal(first?.addresses)
    expect(one(address(5, 'no'), field(3))).to.include({ health: 'no' })
    // Another encoder may put the field anywhere.
    expect([...(one(field(4), address(5))?.capability ?? [])]).to.deep.equal([4])
    expect(one(address(5), field(5), Uint8Array.of(0x30, 9))).to.include({ generation: 9 })
    expect(() => one(address(5), Uint8Array.of(0x42, 9, 1))).to.throw()
  })

  it('makes shared addresses immutable', () => {
    const [shared] = v1.ManifestPageReply.decode(pageOf(address(3))).disks
    expect(() => shared?.addresses.push('elsewhere:1')).to.throw(TypeError)
    expect(() => Object.assign(shared ?? {}, { health: 'down' })).to.throw(TypeError)
  })

  it('rejects an address whose length exceeds the input', () => {
    const whole = pageOf(address(4))
    read(whole)
    expect(() => read(whole.subarray(0, whole.length - 1))).to.throw()
  })
})
