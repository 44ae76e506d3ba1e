/** The NBD handshake: its options, its limits, and TLS. */

import { expect } from 'chai'
import { expired, type TestAuthority, testAuthority } from '../../support/certificates.ts'
import { turnsUntil } from '../../support/turns.ts'
import { contextQuery, exportQuery, int, opt, option, rep, type Served, useServers } from './client.ts'

describe('the NBD handshake', () => {
  const serve = useServers()

  it('lists the ready volumes and describes one without attaching it', async () => {
    const { volumes, greeted } = await serve()
    volumes.add('unfinished', 1)
    volumes.add('disk@monday', 1).size = 2 ** 46
    const client = await greeted()
    const listed = await client.ask(opt.list)
    expect(listed.map(({ data }) => data.subarray(4).toString())).to.deep.equal(['disk', 'disk@monday', ''])
    const described = await client.ask(opt.info, exportQuery('disk@monday', 1, 99))
    expect(described.map(({ data }) => data)).to.deep.equal([
      Buffer.concat([int(2, 0), int(8, 2 ** 46), int(2, 0x107)]),
      Buffer.concat([int(2, 3), int(4, 1), int(4, 4096), int(4, 2 ** 25)]),
      Buffer.concat([int(2, 1), Buffer.from('disk@monday')]),
      Buffer.alloc(0),
    ])
    await client.ask(opt.structured)
    expect((await client.ask(opt.info, exportQuery('disk')))[0]?.data.readUInt16BE(10)).to.equal(0x1ed)
    expect(await client.verdict(opt.abort)).to.equal(rep.ack)
    expect(await client.isDropped()).to.equal(true)
    expect(volumes.count('open')).to.equal(0)
  })

  it('serves NBD_OPT_EXPORT_NAME with and without padding, and hangs up on an unknown name', async () => {
    const { connect } = await serve()
    for (const [flags, padding] of [
      [1, 124],
      [3, 0],
    ] as const) {
      const client = await connect().greet(flags)
      client.socket.write(option(opt.name, Buffer.from('disk')))
      const expected = Buffer.concat([int(8, 65_536), int(2, 0x16d), Buffer.alloc(padding)])
      expect(await client.take(10 + padding)).to.deep.equal(expected)
      expect(await client.read(0, 1)).to.equal('\0')
    }
    const client = await connect().greet()
    client.socket.write(option(opt.name, Buffer.from('other')))
    expect(await client.isDropped()).to.equal(true)
  })

  it('says why a volume is not served', async () => {
    const { volumes, go } = await serve()
    volumes.add('taken', 1).holder = 'another client'
    volumes.add('unfinished', 1)
    expect(await go('other')).to.deep.equal({ type: rep.unknown, message: 'volume other does not exist' })
    expect(await go('taken')).to.deep.equal({ type: rep.policy, message: 'volume taken is attached' })
    expect((await go('unfinished')).message).to.contain('is not ready')
    expect((await go('')).message).to.contain('no default export')
  })

  it('offers base:allocation, and selects it only by its full name after structured replies', async () => {
    const client = await (await serve()).greeted()
    const found = async (code: number, ...queries: string[]): Promise<string[]> =>
      (await client.ask(code, contextQuery('disk', ...queries)))
        .slice(0, -1)
        .map(({ data }) => data.toString('utf8', 4))
    expect(await client.verdict(opt.select, contextQuery('disk', 'base:allocation'))).to.equal(rep.invalid)
    await client.ask(opt.structured)
    expect(await found(opt.contexts)).to.deep.equal(['base:allocation'])
    expect(await found(opt.contexts, 'base:')).to.deep.equal(['base:allocation'])
    expect(await found(opt.contexts, 'qemu:')).to.deep.equal([])
    expect(await found(opt.select, 'base:')).to.deep.equal([])
    expect(await found(opt.select, 'x:y', 'base:allocation')).to.deep.equal(['base:allocation'])
  })

  it('refuses unknown and malformed options, and goes on', async () => {
    const client = await (await serve()).greeted()
    const extra = Buffer.from('x')
    expect(await client.verdict(4242, extra)).to.equal(rep.unsupported)
    expect(await client.verdict(opt.tls)).to.equal(rep.policy)
    for (const [code, data] of [
      [opt.list, extra],
      [opt.structured, extra],
      [opt.go, Buffer.alloc(0)],
      [opt.go, Buffer.concat([int(4, 2 ** 32 - 1), int(2, 0)])],
      [opt.info, Buffer.concat([exportQuery('disk'), extra])],
      [opt.contexts, Buffer.concat([int(4, 0), int(4, 2 ** 32 - 1)])],
    ] as const) {
      expect(await client.verdict(code, data), `option ${code}`).to.equal(rep.invalid)
    }
    expect(await client.verdict(opt.go, exportQuery('disk'))).to.equal(rep.ack)
  })

  it('drops a client that sends garbage, an oversized option or too many options', async () => {
    const { connect, greeted, volumes } = await serve({ limits: { options: 2 } })
    for (const flags of [0, 7, 0x47455420]) expect(await (await connect().greet(flags)).isDropped()).to.equal(true)
    const [garbage, large, many] = await Promise.all([greeted(), greeted(), greeted()])
    garbage.socket.write('GET / HTTP/1.1\r\n\r\n')
    large.socket.write(Buffer.concat([Buffer.from('IHAVEOPT'), int(4, opt.go), int(4, 2 ** 32 - 1)]))
    expect((await large.optionReplies(opt.go))[0]?.type).to.equal(rep.tooBig)
    await many.ask(99)
    await many.ask(99)
    for (const client of [garbage, large, many]) expect(await client.isDropped()).to.equal(true)
    expect(volumes.calls).to.deep.equal([])
  })

  it('drops a silent client, but not one that waits for the cluster', async () => {
    const { greeted, volumes } = await serve({ limits: { handshakeMs: 400 } })
    const resume = volumes.hold('open')
    const waiting = (await greeted()).verdict(opt.go, exportQuery('disk'))
    await turnsUntil(() => volumes.count('open') === 1)
    expect(await (await greeted()).isDropped()).to.equal(true)
    resume()
    expect(await waiting).to.equal(rep.ack)
  })

  it('limits the connections', async () => {
    const { greeted, connect } = await serve({ limits: { connections: 2 } })
    const [first] = await Promise.all([greeted(), greeted()])
    expect(await connect().isDropped()).to.equal(true)
    first.socket.destroy()
    await turnsUntil(async () => !(await connect().isDropped()))
  })
})

describe('NBD over TLS', () => {
  const serve = useServers()
  let authority: TestAuthority
  let served: Served
  before(async () => {
    authority = await testAuthority()
  })
  beforeEach(async () => {
    const tls = await authority.issue('gateway', 'g1')
    served = await serve({ tls: () => tls })
  })

  it('serves a client with a certificate, and detaches when it vanishes', async () => {
    const client = await served.greeted()
    await client.startTls(await authority.issue('gateway', 'client'))
    expect(await client.verdict(opt.tls)).to.equal(rep.invalid)
    expect(await client.verdict(opt.go, exportQuery('disk'))).to.equal(rep.ack)
    const content = 'secret'.repeat(10_000)
    expect(await client.write(3, content)).to.equal(0)
    expect(await client.read(3, content.length)).to.equal(content)
    client.socket.destroy()
    await turnsUntil(() => served.volumes.count('detach') === 1)
  })

  it('answers no other option in plain text', async () => {
    const client = await served.greeted()
    for (const code of [opt.list, opt.info, opt.go, opt.structured, opt.contexts, opt.select, 99]) {
      expect(await client.verdict(code, exportQuery('disk'))).to.equal(rep.tlsRequired)
    }
    client.socket.write(option(opt.name, Buffer.from('disk')))
    expect(await client.isDropped()).to.equal(true)
    expect(served.volumes.calls).to.deep.equal([])
  })

  it('refuses a missing, foreign or expired certificate', async () => {
    const { ca } = authority
    const foreign = await (await testAuthority()).issue('gateway', 'client')
    for (const settings of [{ ca }, { ...foreign, ca }, await authority.issue('gateway', 'client', expired())]) {
      const client = await served.greeted()
      // In TLS 1.3 the client finishes its handshake before the server has judged it.
      await client.startTls(settings)
      client.socket.write(option(opt.list))
      expect(await client.isDropped()).to.equal(true)
    }
    expect(served.volumes.calls).to.deep.equal([])
    await turnsUntil(() => served.events.some(({ reason }) => String(reason).startsWith('the TLS handshake failed')))
  })

  it('does not run an option that was sent in plain text behind STARTTLS', async () => {
    const client = await served.greeted()
    client.socket.write(Buffer.concat([option(opt.tls), option(opt.go, exportQuery('disk'))]))
    expect(await client.isDropped()).to.equal(true)
    const late = await served.greeted()
    expect(await late.verdict(opt.tls)).to.equal(rep.ack)
    late.socket.resume().write(option(opt.go, exportQuery('disk')))
    await turnsUntil(() => late.socket.destroyed)
    expect(served.volumes.calls).to.deep.equal([])
  })

  it('counts the TLS handshake against the time limit', async () => {
    const tls = await authority.issue('gateway', 'g1')
    const client = await (await serve({ tls: () => tls, limits: { handshakeMs: 400 } })).greeted()
    expect(await client.verdict(opt.tls)).to.equal(rep.ack)
    expect(await client.isDropped()).to.equal(true)
  })
})
