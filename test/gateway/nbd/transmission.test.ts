/** NBD requests: their replies, bad ones, and the bounds on those in flight. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { turns, turnsUntil } from '../../support/turns.ts'
import { cmd, contextQuery, errno, exportQuery, int, opt, request, useServers } from './client.ts'

const MiB = 2 ** 20

function reads(count: number, length: number): Buffer {
  return Buffer.concat(Array.from({ length: count }, () => request(cmd.read, 0, length)))
}

describe('NBD requests', () => {
  const serve = useServers()

  for (const isStructured of [false, true]) {
    it(`write, trim, zero, flush and read with ${isStructured ? 'structured' : 'simple'} replies`, async () => {
      const { volumes, attached } = await serve()
      const client = await attached('disk', isStructured)
      expect(await client.write(65_529, 'abcdefg')).to.equal(0)
      expect((await client.call(cmd.trim, 65_530, 1)).error).to.equal(0)
      expect((await client.call(cmd.zero, 65_532, 2, { flags: 2 })).error).to.equal(0)
      expect(await client.read(65_529, 7)).to.equal('a\0c\0\0fg')
      expect(await client.read(0, 0)).to.equal('')
      expect(await client.write(0, '')).to.equal(0)
      expect(volumes.opened[0]?.isDirty).to.equal(true)
      expect((await client.call(cmd.flush)).error).to.equal(0)
      expect(volumes.disks.get('disk')?.bytes.toString('latin1', 65_529)).to.equal('a\0c\0\0fg')
    })
  }

  it('moves 32 MiB in one request, and addresses the end of 64 TiB', async () => {
    const { volumes, attached } = await serve()
    volumes.add('large', 2 ** 46)
    const client = await attached('large')
    const data = Buffer.alloc(32 * MiB, 'a pattern of odd length')
    expect((await client.call(cmd.write, 0, data.length, { data })).error).to.equal(0)
    expect((await client.call(cmd.read, 0, data.length, { flags: 4 })).data.subarray(8).equals(data)).to.equal(true)
    expect((await client.call(cmd.read, 2 ** 46 - 1, 1)).data).to.deep.equal(
      Buffer.concat([int(8, 2 ** 46 - 1), int(1, 0)]),
    )
    await client.call(cmd.trim, 2 ** 40, 2 ** 32 - 1)
    expect(volumes.calls.at(-1)).to.equal(`trim ${2 ** 40} ${2 ** 32 - 1}`)
  })

  it('keeps the payloads of waiting writes intact while later packets reuse buffers', async () => {
    const { volumes, attached } = await serve()
    volumes.add('large', 8 * MiB)
    const client = await attached('large')
    const resume = volumes.hold('write')
    const lengths = [1, 4096, 20_000, 200_000, MiB]
    const payloads = [...lengths, ...lengths, ...lengths].map((length, at) => Buffer.alloc(length, at + 1))
    let end = 0
    const writes = payloads.map((data) => request(cmd.write, (end += data.length) - data.length, data.length, { data }))
    client.socket.write(Buffer.concat(writes))
    await turnsUntil(() => volumes.count('write') === writes.length)
    resume()
    for (let left = writes.length; left > 0; left--) expect((await client.reply()).error).to.equal(0)
    expect((await client.call(cmd.read, 0, end)).data.subarray(8).equals(Buffer.concat(payloads))).to.equal(true)
  })

  for (const command of ['write', 'trim', 'zero'] as const) {
    it(`answers a ${command} with FUA only after the flush, and other requests meanwhile`, async () => {
      const { volumes, attached } = await serve()
      const client = await attached()
      const resume = volumes.hold('flush')
      const data = Buffer.from(command === 'write' ? 'x' : '')
      client.socket.write(request(cmd[command], 0, 1, { flags: 1, cookie: 7n, data }))
      await turnsUntil(() => volumes.count('flush') === 1)
      await client.read(0, 1)
      resume()
      expect(await client.reply()).to.include({ cookie: 7n, error: 0 })
      expect(volumes.opened[0]?.isDirty).to.equal(false)
    })
  }

  it('reports data and holes, or only the first extent', async () => {
    const client = await (await serve()).attached()
    await client.write(10, 'abc')
    const status = async (flags: number): Promise<Buffer> => (await client.call(cmd.status, 4, 20, { flags })).data
    expect(await status(0)).to.deep.equal(Buffer.concat([1, 6, 3, 3, 0, 11, 3].map((value) => int(4, value))))
    expect(await status(8)).to.deep.equal(Buffer.concat([1, 6, 3].map((value) => int(4, value))))
  })

  it('refuses block status if the context was selected for another export', async () => {
    const client = await (await serve()).greeted()
    await client.ask(opt.structured)
    await client.ask(opt.select, contextQuery('other', 'base:allocation'))
    await client.ask(opt.go, exportQuery('disk'))
    expect((await client.call(cmd.status, 0, 1)).error).to.equal(errno.EINVAL)
  })

  it('answers ENOSPC in a full cluster and EIO for damage, with the reason', async () => {
    const { volumes, attached } = await serve()
    const client = await attached()
    volumes.failures.set('write', new StoreError('QUOTA_EXCEEDED', 'at the quota'))
    volumes.failures.set('flush', new StoreError('NO_SPACE', 'full'))
    volumes.failures.set('read', new StoreError('CORRUPT', 'damaged'))
    expect(await client.write(0, 'x')).to.equal(errno.ENOSPC)
    expect((await client.call(cmd.flush)).error).to.equal(errno.ENOSPC)
    const expected = Buffer.concat([int(4, errno.EIO), int(2, 7), Buffer.from('damaged')])
    expect((await client.call(cmd.read, 0, 1)).data).to.deep.equal(expected)
  })

  it('refuses changes to a snapshot, and to every volume in read-only mode', async () => {
    for (const [name, mode] of [
      ['disk@monday', 'write-back'],
      ['disk', 'read-only'],
    ] as const) {
      const { volumes, attached } = await serve({ mode })
      volumes.add(name, 16, 0x61)
      const client = await attached(name)
      expect(await client.write(0, 'x')).to.equal(errno.EPERM)
      for (const command of [cmd.trim, cmd.zero]) expect((await client.call(command, 0, 1)).error).to.equal(errno.EPERM)
      expect(await client.read(0, 2)).to.equal('aa')
      expect(volumes.opened[0]?.mode).to.equal('read-only')
    }
  })

  it('finishes the requests that came before NBD_CMD_DISC', async () => {
    const { volumes, attached } = await serve()
    const client = await attached()
    const resume = volumes.hold('write')
    client.socket.end(
      Buffer.concat([request(cmd.write, 0, 1, { data: Buffer.from('x') }), request(cmd.disconnect, 0, 0)]),
    )
    await turnsUntil(() => volumes.count('write') === 1)
    await turns(20)
    expect(volumes.count('detach')).to.equal(0)
    resume()
    expect((await client.reply()).error).to.equal(0)
    await turnsUntil(() => volumes.disks.get('disk')?.bytes[0] === 0x78)
  })
})

describe('bad NBD requests (volume rule 13)', () => {
  const serve = useServers()

  it('get an error, never reach the volume, and leave the connection usable', async () => {
    const { volumes, attached } = await serve()
    volumes.add('large', 1).size = 2 ** 40
    const client = await attached('large')
    volumes.calls.length = 0
    for (const offset of [2n ** 40n - 1n, 2n ** 53n + 1n, 2n ** 63n, 2n ** 64n - 1n]) {
      expect(await client.write(offset, 'xy')).to.equal(errno.ENOSPC)
      expect((await client.call(cmd.zero, offset, 2)).error).to.equal(errno.ENOSPC)
      for (const command of [cmd.read, cmd.trim, cmd.status]) {
        expect((await client.call(command, offset, 2)).error).to.equal(errno.EINVAL)
      }
    }
    const tooLong = 32 * MiB + 1
    expect((await client.call(cmd.write, 0, tooLong, { data: Buffer.alloc(tooLong, 1) })).error).to.equal(errno.EINVAL)
    expect((await client.call(cmd.read, 0, tooLong)).error).to.equal(errno.EINVAL)
    expect((await client.call(cmd.read, 0, tooLong, { flags: 4 })).error).to.equal(errno.EOVERFLOW)
    expect(await client.write(0, 'x', 0x4000)).to.equal(errno.EINVAL)
    expect((await client.call(99)).error).to.equal(errno.EINVAL)
    expect((await client.call(cmd.flush, 0, 1)).error).to.equal(errno.EINVAL)
    expect((await client.call(cmd.status, 0, 0)).error).to.equal(errno.EINVAL)
    expect(volumes.calls).to.deep.equal([])
    expect(await client.read(0, 1)).to.equal('\0')
  })

  it('change nothing if a write is cut off or has the wrong magic number', async () => {
    const { volumes, attached } = await serve()
    const whole = request(cmd.write, 0, 4, { data: Buffer.from('abcd') })
    for (const bytes of [
      whole.subarray(0, 27),
      whole.subarray(0, 28),
      whole.subarray(0, 31),
      Buffer.from(whole).fill(0, 0, 1),
    ]) {
      const client = await attached()
      client.socket.end(bytes)
      expect(await client.isDropped()).to.equal(true)
    }
    await turnsUntil(() => volumes.count('detach') === 4)
    expect(volumes.count('write')).to.equal(0)
  })
})

describe('the bounds on NBD requests', () => {
  const serve = useServers()

  for (const [what, limits] of [
    ['requests of a connection', { requestsPerConnection: 3 }],
    ['bytes of a connection', { bytesPerConnection: 220_000 }],
  ] as const) {
    it(`limit the ${what}`, async () => {
      const { volumes, attached } = await serve({ limits })
      const client = await attached()
      const resume = volumes.hold('read')
      client.socket.write(reads(10, 65_536))
      await turnsUntil(() => volumes.count('read') >= 3)
      await turns(20)
      expect(volumes.count('read')).to.equal(3)
      resume()
      for (let left = 10; left > 0; left--) expect((await client.reply()).error).to.equal(0)
    })
  }

  it('limit the bytes of all connections, and get them back from clients that vanish', async () => {
    const { volumes, attached } = await serve({ limits: { bytes: 220_000 } })
    const clients = await Promise.all([attached(), attached(), attached()])
    const resume = volumes.hold('read')
    for (const { socket } of clients) socket.write(reads(2, 65_536))
    await turnsUntil(() => volumes.count('read') >= 3)
    await turns(20)
    expect(volumes.count('read')).to.equal(3)
    for (const { socket } of clients) socket.resetAndDestroy()
    resume()
    await turnsUntil(() => volumes.count('detach') === 1)
    const before = volumes.count('read')
    const resumeAgain = volumes.hold('read')
    ;(await attached()).socket.write(reads(3, 65_536))
    await turnsUntil(() => volumes.count('read') === before + 3)
    resumeAgain()
  })

  it('stop reading from a client whose requests wait', async () => {
    const { volumes, attached } = await serve({ limits: { requestsPerConnection: 1 } })
    const { socket } = await attached()
    const resume = volumes.hold('write')
    const write = request(cmd.write, 0, 65_536, { data: Buffer.alloc(65_536) })
    for (let left = 1024; left > 0; left--) socket.write(write)
    await turns(2000)
    expect(socket.writableLength).to.be.above(16 * MiB)
    resume()
    socket.resume()
    await turnsUntil(() => volumes.count('write') === 1024)
  })

  for (const [what, bytes] of [
    ['sends no payload', request(cmd.write, 0, 32 * MiB)],
    ['reads no reply', request(cmd.read, 0, 32 * MiB)],
  ] as const) {
    it(`drop a client that ${what}, but only once another needs its memory`, async () => {
      const { volumes, attached, events } = await serve({ limits: { bytes: 32 * MiB + 8192, stallMs: 20 } })
      volumes.add('large', 1).size = 32 * MiB
      const [stalled, other] = await Promise.all([attached('large'), attached()])
      const isDropped = (): boolean => events.some(({ event }) => event === 'nbd connection dropped')
      stalled.socket.write(bytes)
      const endMs = performance.now() + 150
      await turnsUntil(() => performance.now() > endMs)
      expect(isDropped()).to.equal(false)
      await other.read(0, 1)
      expect(isDropped()).to.equal(true)
    })
  }
})
