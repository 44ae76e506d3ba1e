/** How NBD connections share, detach and lose a volume, and how the server stops. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { turns, turnsUntil } from '../../support/turns.ts'
import { cmd, errno, exportQuery, opt, option, rep, request, useServers } from './client.ts'
import type { FakeVolumes } from './fake-volumes.ts'

const full = new StoreError('NO_SPACE', 'the cluster is full')

function stored(volumes: FakeVolumes, length: number, name = 'disk'): string | undefined {
  return volumes.disks.get(name)?.bytes.toString('latin1', 0, length)
}

describe('the attachments of an NBD server', () => {
  const serve = useServers()

  it('share one volume, so that a flush covers the writes of every connection', async () => {
    const { volumes, attached } = await serve()
    const [first, second] = await Promise.all([attached(), attached()])
    await first.write(0, 'one')
    await second.call(cmd.flush)
    expect(stored(volumes, 3)).to.equal('one')
    await first.disconnect()
    expect(await second.write(0, 'two')).to.equal(0)
    expect([volumes.count('open'), volumes.count('detach')]).to.deep.equal([1, 0])
    second.socket.resetAndDestroy()
    await turnsUntil(() => volumes.count('close') === 1)
    expect(stored(volumes, 3)).to.equal('two')
  })

  it('open a volume anew after its detach, without waiting for its close', async () => {
    const { volumes, attached } = await serve({ limits: { flushMs: 20_000 } })
    const [endDetach, endClose] = [volumes.hold('detach'), volumes.hold('close')]
    const first = await attached()
    const ended = first.disconnect()
    await turnsUntil(() => volumes.count('detach') === 1)
    const next = attached()
    await turns(100)
    expect(volumes.count('open')).to.equal(1)
    expect(first.socket.readableEnded, 'the connection ends only after the detach').to.equal(false)
    endDetach()
    await ended
    expect(await (await next).write(0, 'x')).to.equal(0)
    expect(volumes.count('open')).to.equal(2)
    endClose()
  })

  it('detach a volume whose client left while it was opened', async () => {
    const { volumes, greeted } = await serve()
    const resume = volumes.hold('open')
    const { socket } = await greeted()
    socket.write(option(opt.go, exportQuery('disk')))
    await turnsUntil(() => volumes.count('open') === 1)
    socket.resetAndDestroy()
    await turns(20)
    resume()
    await turnsUntil(() => volumes.count('close') === 1)
    expect(volumes.disks.get('disk')?.holder).to.equal(undefined)
  })

  it('keep accepted writes through failed detaches, and serve them meanwhile', async () => {
    const { volumes, attached } = await serve({ limits: { detachRetryMs: 5 } })
    volumes.failures.set('detach', full)
    const first = await attached()
    await first.write(0, 'kept')
    await first.disconnect()
    await turnsUntil(() => volumes.count('detach') >= 3)
    const second = await attached()
    expect(await second.read(0, 4)).to.equal('kept')
    await second.disconnect()
    expect([volumes.count('open'), volumes.count('close')]).to.deep.equal([1, 0])
    volumes.failures.clear()
    await turnsUntil(() => volumes.count('close') === 1)
    expect(stored(volumes, 4)).to.equal('kept')
  })

  it('do not hand out a volume whose detach failed after the flush', async () => {
    const { volumes, attached, go } = await serve()
    volumes.failures.set('detach', new StoreError('PERMISSION_DENIED', 'denied'))
    await (await attached()).disconnect()
    expect(await go('disk')).to.deep.equal({ type: rep.policy, message: 'denied' })
    volumes.failures.clear()
    expect((await go('disk')).type).to.equal(rep.ack)
  })

  it('give the new size after a resize, while older connections keep theirs', async () => {
    const { volumes, attached, greeted } = await serve()
    const disk = volumes.add('disk', 100)
    const sizeBy = async (code: number): Promise<bigint | undefined> =>
      (await (await greeted()).ask(code, exportQuery('disk')))[0]?.data.readBigUInt64BE(2)
    const first = await attached()
    disk.size = 200
    expect(await sizeBy(opt.info)).to.equal(200n)
    await first.write(0, 'kept')
    expect(await sizeBy(opt.go)).to.equal(200n)
    const second = await attached()
    expect([await second.read(0, 4), await second.read(199, 1)]).to.deep.equal(['kept', '\0'])
    expect((await first.call(cmd.read, 199, 1)).error).to.equal(errno.EINVAL)
  })

  it('do not serve the old content of a snapshot that was deleted and made again', async () => {
    const { volumes, attached } = await serve()
    volumes.add('disk@now', 1, 0x61)
    const first = await attached('disk@now')
    volumes.add('disk@now', 1, 0x62)
    expect(await (await attached('disk@now')).read(0, 1)).to.equal('b')
    await first.disconnect()
    await turnsUntil(() => volumes.count('close') === 1)
  })
})

describe('an NBD server that loses a volume (volume rule 10)', () => {
  const serve = useServers()

  it('takes each volume over only once', async () => {
    const { volumes, attached, go } = await serve({ takeOver: true })
    for (const name of ['a', 'b']) volumes.add(name, 1).holder = 'another client'
    await attached('a')
    volumes.opened[0]?.fence('another client')
    expect(await go('a')).to.deep.equal({ type: rep.policy, message: 'volume a is attached' })
    expect((await go('b')).type).to.equal(rep.ack)
  })

  it('takes over only the named volumes', async () => {
    const { volumes, go } = await serve({ takeOver: ['b'] })
    for (const name of ['a', 'b']) volumes.add(name, 1).holder = 'another client'
    expect([(await go('a')).type, (await go('b')).type]).to.deep.equal([rep.policy, rep.ack])
  })

  it('counts no unanswered write as lost in write-through mode', async () => {
    const { volumes, attached, server } = await serve({ mode: 'write-through' })
    await attached()
    for (const volume of volumes.opened) {
      volume.isDirty = true
      volume.fence(undefined)
    }
    await attached()
    for (const volume of volumes.opened) volume.isDirty = true
    volumes.failures.set('detach', full)
    expect(await server.stop()).to.deep.equal([])
  })

  it('fails the old connections with EIO, and serves new ones if no write was lost', async () => {
    const { volumes, attached, server } = await serve()
    const old = await attached()
    await old.write(0, 'safe', 1)
    volumes.opened[0]?.fence(undefined)
    const next = await attached()
    expect(await old.write(0, 'x')).to.equal(errno.EIO)
    expect((await old.call(cmd.read, 0, 1)).error).to.equal(errno.EIO)
    expect((await old.call(cmd.flush)).error).to.equal(errno.EIO)
    await old.disconnect()
    expect(await next.read(0, 4)).to.equal('safe')
    expect(await server.stop()).to.deep.equal([])
  })

  it('serves a new volume with the name of one that lost writes, but not to the old connections', async () => {
    for (const isNoticed of [true, false]) {
      const { volumes, attached } = await serve()
      const old = await attached()
      await old.write(0, 'lost')
      if (isNoticed) volumes.opened[0]?.fence(undefined)
      volumes.add('disk', 4, 0x62)
      expect(await (await attached()).read(0, 4)).to.equal('bbbb')
      volumes.opened[0]?.fence(undefined)
      expect((await old.call(cmd.flush)).error).to.equal(errno.EIO)
      expect(await (await attached()).read(0, 4)).to.equal('bbbb')
    }
  })

  it('refuses a volume that lost writes, even when it is free again', async () => {
    const { volumes, attached, go, server } = await serve({ takeOver: true })
    const old = await attached()
    await old.write(0, 'lost')
    volumes.opened[0]?.fence(undefined)
    await old.disconnect()
    const { type, message } = await go('disk')
    expect(type).to.equal(rep.policy)
    expect(message).to.contain('lost writes')
    expect(volumes.count('open')).to.equal(1)
    expect(await server.stop()).to.deep.equal(['disk'])
  })
})

describe('an NBD server that stops', () => {
  const serve = useServers()

  it('finishes running requests, leaves new ones unanswered, and flushes', async () => {
    const { volumes, attached, greeted, server, connect } = await serve()
    const [busy, idle, early] = await Promise.all([attached(), attached(), greeted()])
    const resume = volumes.hold('write')
    busy.socket.write(request(cmd.write, 0, 4, { cookie: 1n, data: Buffer.from('last') }))
    await turnsUntil(() => volumes.count('write') === 1)
    const stopped = server.stop()
    busy.socket.write(request(cmd.write, 0, 4, { cookie: 2n, data: Buffer.from('late') }))
    await turns(100)
    resume()
    expect(await busy.reply()).to.include({ cookie: 1n, error: 0 })
    for (const client of [busy, idle, early, connect()]) expect(await client.isDropped()).to.equal(true)
    expect(await stopped).to.deep.equal([])
    expect(stored(volumes, 4)).to.equal('last')
    expect(volumes.disks.get('disk')?.holder).to.equal(undefined)
  })

  it('waits beyond its limit for a flush that makes progress', async () => {
    const { volumes, attached, server } = await serve({ limits: { flushMs: 5 } })
    await (await attached()).write(0, 'slow')
    const resume = volumes.hold('detach')
    let left = 20
    const get = (): number => {
      if (--left === 5) resume()
      return left
    }
    Object.defineProperty(volumes.opened[0], 'dirtyBytes', { get })
    expect(await server.stop()).to.deep.equal([])
    expect(stored(volumes, 4)).to.equal('slow')
  })

  it('names the volumes that it cannot flush, in a full cluster or an outage', async () => {
    for (const isFull of [true, false]) {
      const { volumes, attached, server } = await serve()
      volumes.add('clean', 1)
      await attached('clean')
      await (await attached()).write(0, 'x')
      if (isFull) volumes.failures.set('detach', full)
      else volumes.hold('detach')
      expect(await server.stop()).to.deep.equal(['disk'])
    }
  })
})
