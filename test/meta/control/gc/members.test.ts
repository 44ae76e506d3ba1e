/** A replica of a stripe member is deleted only while its stripe is whole without it, and verified. */

import { expect } from 'chai'
import { CodedWorld } from './coded-world.ts'

const hourMs = 3_600_000

describe('controllers: deleting replicas of stripe members', () => {
  let coded: CodedWorld

  afterEach(() => coded.world.stopWithoutErrors())

  const spoil = (members: readonly number[], ...positions: number[]): void => {
    for (const at of positions) coded.world.node(at + 1).chunks.set(members[at] ?? 0, 'bad')
  }
  const pause = () => coded.world.propose({ kind: 'pauseRepair', forMs: hourMs, all: true })
  const resume = () => coded.world.propose({ kind: 'resumeRepair' })
  const vouch = (members: readonly number[]): void => {
    const { trim } = coded.world.control.leader()
    for (const [i, chunk] of members.slice(0, 4).entries()) for (const disk of [i + 2, i + 3]) trim.proved(chunk, disk)
  }

  it('reads a stripe once for all the replicas that its seal gave up', async () => {
    coded = await CodedWorld.make('abcabc')
    const members = await coded.settled()
    expect(coded.orders('verify')).to.have.members(members.map((id) => `verify ${id}`))
  })

  it('does not read a stripe again that the conversion has just verified', async () => {
    coded = await CodedWorld.make('abcabc')
    await coded.atRest(await coded.seal(vouch))
    expect(coded.orders('verify')).to.deep.equal([])
  })

  it('does not trust that proof once a member is known to be gone', async () => {
    coded = await CodedWorld.make('abcabc')
    await coded.seal((members) => {
      vouch(members)
      coded.world.node(6).kill()
    })
    await coded.world.advance(2000)
    expect(coded.orders('delete')).to.deep.equal([])
  })

  it('keeps the given-up replicas while a member cannot be verified', async () => {
    coded = await CodedWorld.make('abcabc')
    const members = await coded.seal(() => (coded.world.node(6).checkAnswerMs = 600_000))
    await coded.world.advance(25_000)
    expect(coded.orders('delete')).to.deep.equal([])
    coded.world.node(6).checkAnswerMs = 0
    await coded.atRest(members)
  })

  it('saves the data from the given-up replicas when m + 1 members are lost after the seal', async () => {
    coded = await CodedWorld.make('abcabcabc')
    await pause()
    const members = await coded.seal((ids) => spoil(ids, 0, 1, 4))
    await coded.world.advance(12_000)
    expect(coded.orders('delete')).to.deep.equal([])
    await resume()
    await coded.atRest(members)
    for (const id of members) expect(coded.world.nodes.flatMap(({ chunks }) => chunks.get(id) ?? [])).to.eql(['good'])
  })

  it('keeps them without reading while a node is gone, and deletes them once it is replaced', async () => {
    coded = await CodedWorld.make('abcabc')
    const members = await coded.seal(() => coded.world.node(6).kill())
    await coded.world.advance(20_000)
    expect([...coded.orders('delete'), ...coded.orders('verify')]).to.deep.equal([])
    await coded.addNode('c')
    await coded.atRest(members)
  })

  it('frees the only target of a rebuild, which still lists the member as given up', async () => {
    coded = await CodedWorld.make('aaaaaaa')
    const members = await coded.seal(
      () => coded.world.node(1).kill(),
      (node) => [node + 1, node === 1 ? 7 : node + 2],
    )
    await coded.atRest(members)
    expect(coded.holders(members[0] ?? 0)).to.deep.equal(['s7'])
  })

  it('keeps the given-up replicas of a stripe that is being unsealed until the data has its replicas', async () => {
    coded = await CodedWorld.make('abcabc')
    await pause()
    coded.world.resign()
    const members = await coded.seal()
    await coded.world.propose({ kind: 'unsealStripe', stripe: members[4] ?? 0 })
    coded.world.back()
    for (const node of coded.world.nodes) node.attach()
    await coded.world.advance(6000)
    expect(coded.orders('delete')).to.deep.equal([])
  })

  it('trims no surplus replica while another member is missing, and does so afterwards', async () => {
    coded = await CodedWorld.make('abcabca', hourMs)
    const members = await coded.settled()
    const [first = 0] = members
    await coded.kill(6)
    await coded.copy([first, 7])
    await coded.world.advance(7000)
    expect(await coded.world.copiesOf(first)).to.deep.equal(['s1', 's7'])
    const proof = [1, 2, 3, 4, 5, 6].map((node) => coded.on(node))
    expect(await coded.world.propose({ kind: 'trim', chunk: first, disk: 7, proof })).to.include({ ok: false })
    coded.world.node(6).restart()
    await coded.atRest(members)
    expect(coded.world.events('trim was refused')).to.deep.equal([])
  })

  it('verifies the other members before a trim', async () => {
    coded = await CodedWorld.make('abcabca')
    const members = await coded.settled()
    const [first = 0] = members
    await pause()
    spoil(members, 5)
    await coded.copy([first, 7])
    await coded.world.advance(7000)
    expect(await coded.world.copiesOf(first)).to.deep.equal(['s1', 's7'])
    expect(coded.world.events('trim was refused')).to.deep.equal([])
  })

  it('refuses a trim whose proof leaves out a member, or that overfills a zone', async () => {
    coded = await CodedWorld.make('abcabcb')
    const [first = 0] = await coded.settled()
    coded.world.resign()
    await coded.copy([first, 7])
    const trim = (disk: number, ...proven: number[]) =>
      coded.world.propose({ kind: 'trim', chunk: first, disk, proof: proven.map((node) => coded.on(node)) })
    expect(await trim(7, 1, 2, 3, 4, 5)).to.include({ ok: false })
    expect(await trim(1, 2, 3, 4, 5, 6, 7)).to.include({ ok: false })
    expect(await trim(7, 1, 2, 3, 4, 5, 6)).to.include({ ok: true })
  })

  it('leaves no two members on one node when both have a surplus replica there', async () => {
    coded = await CodedWorld.make('aaaaaaa')
    const members = await coded.settled()
    const [first = 0, second = 0] = members
    // By fullness alone, both would keep the replica on s7.
    for (const node of [1, 2]) coded.world.node(node).usedBytes *= 50
    await coded.world.advance(1000)
    await coded.copy([first, 7], [second, 7])
    await coded.atRest(members)
    expect([...coded.orders('copy'), ...coded.world.events('trim was refused')]).to.deep.equal([])
  })

  it('does not trim two members down to the same node in one batch', async () => {
    coded = await CodedWorld.make('aaaaaa')
    const members = await coded.settled()
    const [first = 0, second = 0] = members
    coded.world.node(1).usedBytes *= 50
    await coded.world.advance(1000)
    await coded.copy([first, 2], [second, 1])
    await coded.atRest(members)
    expect(coded.world.events('trim was refused')).to.deep.equal([])
  })

  it('keeps a quarantined replica until the stripe is whole', async () => {
    coded = await CodedWorld.make('abcabca', hourMs)
    const members = await coded.settled()
    const [first = 0] = members
    await coded.kill(6)
    await coded.copy([first, 7])
    coded.world.node(1).chunks.set(first, 'quarantined')
    coded.world.node(1).corrupt = [{ chunk: first, disk: 1, finding: 'block 7 differs' }]
    await coded.world.advance(7000)
    expect(coded.holders(first)).to.deep.equal(['s1', 's7'])
    coded.world.node(6).restart()
    await coded.atRest(members)
  })

  for (const how of ['down', 'silently corrupt'] as const) {
    it(`keeps an unlisted replica while another member is ${how}, and deletes it later`, async () => {
      coded = await CodedWorld.make('abcabca')
      const members = await coded.settled()
      const [first = 0] = members
      await pause()
      // Strays are deleted only outside an open lease.
      await coded.world.propose({ kind: 'expireLease', id: first })
      await coded.world.advance(2000)
      if (how === 'down') await coded.kill(6)
      else spoil(members, 5)
      await coded.kill(7)
      coded.world.node(7).chunks.set(first, 'good')
      coded.world.node(7).restart()
      await coded.world.until('adopted', async () => (await coded.world.copiesOf(first)).length === 2, 15_000)
      if (how === 'down') coded.world.node(6).restart()
      await resume()
      await coded.atRest(members)
    })
  }

  it('keeps parity that is not sealed until its lease ends', async () => {
    coded = await CodedWorld.make('abc')
    const lease = await coded.world.lease()
    await coded.kill(1)
    coded.world.node(1).chunks.set(lease, 'good')
    coded.world.node(1).restart()
    await coded.world.advance(6000)
    expect(coded.holders(lease)).to.deep.equal(['s1'])
    await coded.world.propose({ kind: 'expireLease', id: lease })
    await coded.world.until('swept', () => coded.holders(lease).length === 0)
  })
})
