/**
 * One byte of a stored chunk is flipped on disk. Reads return the right bytes, and the replica is reported and
 * repaired.
 */

import { expect } from 'chai'
import { connect } from '../../src/main/index.ts'
import type { Fsck } from '../../src/sdk/api/maintenance-types.ts'
import type { Store } from '../../src/sdk/api/types.ts'
import { TestCluster } from '../support/cluster.ts'
import { content, sha256 } from '../support/content.ts'
import { flipByte } from '../support/disk/damage.ts'
import { expectWhole } from '../support/fsck.ts'
import { codeOf } from '../support/outcomes.ts'
import { until } from '../support/processes.ts'

describe('real processes: one flipped byte', () => {
  let cluster: TestCluster
  let store: Store

  before(async () => {
    // After a finding the scrub reads nearby chunks, so it would find the next corruption before the test does.
    cluster = await TestCluster.start({ meta: 1, storageFlags: ['--scrub', 'off'] })
    store = await connect({ meta: [...cluster.meta] })
    await store.buckets.create('rot')
  })

  after(async () => {
    await store?.close()
    await cluster?.stop()
  })

  it('gives the right bytes, names the replica in status and in the log, and repairs it', async () => {
    const bytes = content(4711, 1_500_000)
    await store.put('rot', 'object', bytes, { write: 'all' })
    await cluster.untilFull()
    const [chunk] = (await store.stat('rot', 'object')).chunks
    const holder = chunk?.replicas[0]?.node as string
    expect(await flipByte(cluster.node(holder).directory, bytes.subarray(700_000, 700_032))).to.equal(true)
    const finding = await until('the finding in status', async () => {
      const back = await (await store.get('rot', 'object')).bytes()
      expect(sha256(back)).to.equal(sha256(bytes))
      return (await store.admin.status()).corruptions.find((entry) => entry.chunk === chunk?.id)
    })
    expect(finding.node).to.equal(holder)
    expect(cluster.node(holder).running?.output()).to.match(/corrupt/i)
    await until('the replica is repaired', async () => {
      const status = await store.admin.status()
      if (status.corruptions.every((entry) => entry.repaired) && status.chunks.full === status.chunks.total) return true
      throw new Error(JSON.stringify({ ...status, meta: undefined, nodes: undefined }))
    })
    const replicas = (await store.stat('rot', 'object')).chunks[0]?.replicas ?? []
    expect(replicas.filter((replica) => replica.state === 'current')).to.have.length.of.at.least(3)
    expect(sha256(await (await store.get('rot', 'object')).bytes())).to.equal(sha256(bytes))
  })

  it('is found by "fsck --deep" before any read: exit code 6, and 0 after the repair', async () => {
    const bytes = content(815, 1_500_000)
    await store.put('rot', 'unread', bytes, { write: 'all' })
    const { chunks, version } = await store.stat('rot', 'unread')
    const [chunk] = chunks
    const holder = chunk?.replicas[0]?.node as string
    expect(await flipByte(cluster.node(holder).directory, bytes.subarray(900_000, 900_032))).to.equal(true)
    const found = await cluster.run(['fsck', '--deep', '--json'])
    expect(found.code, found.stderr).to.equal(6)
    const report = JSON.parse(found.stdout) as Fsck
    expect(report).to.include({ verdict: 'corrupt', lost: 0, copiesUnread: 0 })
    expect(report.badCopies.map(({ chunk: id, node, objects }) => ({ id, node, objects }))).to.deep.equal([
      { id: chunk?.id, node: holder, objects: [{ bucket: 'rot', key: 'unread', version }] },
    ])
    await cluster.untilFull()
    const clean = await until('repaired', async () => {
      const { code, stdout } = await cluster.run(['fsck', '--deep'])
      return code === 0 ? stdout : undefined
    })
    expect(clean).to.match(/^healthy: every chunk is fully replicated/)
  })

  it('is found and repaired in replicas of three chunks on three nodes', async () => {
    const objects = [1, 2, 3].map((i) => ({ key: `one of three ${i}`, bytes: content(2000 + i, 1_500_000) }))
    for (const { key, bytes } of objects) await store.put('rot', key, bytes, { write: 'all' })
    const flipped: { chunk: string | undefined; node: string }[] = []
    for (const { key, bytes } of objects) {
      const [chunk] = (await store.stat('rot', key)).chunks
      const node = chunk?.replicas.find((replica) => flipped.every((one) => one.node !== replica.node))?.node as string
      expect(await flipByte(cluster.node(node).directory, bytes.subarray(500_000, 500_032))).to.equal(true)
      flipped.push({ chunk: chunk?.id, node })
    }
    const found = await cluster.run(['fsck', '--deep', '--json'])
    expect(found.code, found.stderr).to.equal(6)
    const { badCopies } = JSON.parse(found.stdout) as Fsck
    expect(badCopies.map(({ chunk, node }) => ({ chunk, node }))).to.have.deep.members(flipped)
    for (const { key, bytes } of objects) {
      expect(sha256(await (await store.get('rot', key)).bytes())).to.equal(sha256(bytes))
      await until('the bad copy is gone', async () => {
        const { chunks } = await store.stat('rot', key)
        return chunks.every(({ replicas }) => replicas.every(({ state }) => state === 'current'))
      })
    }
    await expectWhole(cluster)
  })

  it('in a different block of each replica is repaired from the intact blocks', async () => {
    const bytes = content(1234, 1_500_000)
    await store.put('rot', 'everywhere', bytes, { write: 'all' })
    await cluster.untilFull()
    const replicas = (await store.stat('rot', 'everywhere')).chunks[0]?.replicas ?? []
    expect(replicas).to.have.length(3)
    for (const [i, { node }] of replicas.entries()) {
      const at = (i + 1) * 300_000
      expect(await flipByte(cluster.node(node).directory, bytes.subarray(at, at + 32))).to.equal(true)
    }
    const found = await cluster.run(['fsck', '--deep', '--json'])
    expect(found.code, found.stderr).to.equal(6)
    expect((JSON.parse(found.stdout) as Fsck).badCopies).to.have.length(3)
    await cluster.untilFull()
    expect(sha256(await (await store.get('rot', 'everywhere')).bytes())).to.equal(sha256(bytes))
    await until('whole', async () => (await cluster.run(['fsck', '--deep'])).code === 0)
  })

  it('in the only replica loses one block: the rest stays readable, and the lost range is reported', async () => {
    const bytes = content(99, 1_500_000)
    await store.put('rot', 'once', bytes, { replicas: 1 })
    const [chunk] = (await store.stat('rot', 'once')).chunks
    const holder = chunk?.replicas[0]?.node as string
    const block = 10 * 65_536
    expect(await flipByte(cluster.node(holder).directory, bytes.subarray(block, block + 32))).to.equal(true)
    expect((await cluster.run(['fsck', '--deep'])).code).to.equal(6)
    const before = await (await store.get('rot', 'once', { range: [0, block - 1] })).bytes()
    expect(sha256(before)).to.equal(sha256(bytes.subarray(0, block)))
    const whole = await store.get('rot', 'once')
    expect(await codeOf(whole.bytes())).to.equal('DATA_LOST')
    const why = await until('the bytes are named', async () => {
      const { stdout } = await cluster.run(['chunk', 'why', chunk?.id ?? ''])
      return stdout.includes('failed attempts') ? stdout : undefined
    })
    expect(why).to.include(`bytes ${block} to ${block + 65_535} intact`)
  })
})
