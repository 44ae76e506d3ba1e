/** Admin commands against a fake leader: output, refusals and exit codes. */

import { expect } from 'chai'
import type { LogLine } from '../../../src/cli/context.ts'
import { planRemove } from '../../../src/cli/admin/meta.ts'
import { parseSize } from '../../../src/cli/settings/cluster.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { StatusMeta } from '../../../src/sdk/api/admin-types.ts'
import type { FakeAdmin } from '../../sdk/fakes/admin.ts'
import { createFakeCluster, type FakeCluster } from '../../sdk/fakes/cluster.ts'
import { jsonOf, runOnFake, type Said } from '../../support/command-line.ts'

describe('admin commands', () => {
  let cluster: FakeCluster
  let fake: FakeAdmin
  let logs: LogLine[] = []

  beforeEach(async () => {
    cluster = await createFakeCluster(3)
    fake = cluster.meta.admin
  })

  const run = (...args: string[]): Promise<Said> => runOnFake(cluster, args, { recentLogs: () => logs })
  const json = (...args: string[]): Promise<Record<string, unknown>> => jsonOf(run(...args, '--json'))

  it('have help with examples, and exit with 2 and a one-line error on misuse', async () => {
    for (const command of [
      'meta add',
      'meta remove',
      'meta transfer',
      'quota set',
      'upgrade',
      'deletes resume',
      'scrub start',
      'repair pause',
      'repair set',
      'node maintenance',
      'node drain',
      'node remove',
    ]) {
      const { code, out } = await run(...command.split(' '), '--help')
      expect(code).to.equal(0)
      expect(out, command).to.match(/Usage: holdfast [^]*--json[^]*--timeout[^]*Examples:\n( {2}# .*\n)? {2}holdfast /)
    }
    const wrong = [
      ['meta', 'add', 'm4'],
      ['meta', 'add', 'm4=no:where'],
      ['meta', 'add', 'M 4=10.0.0.4:7400'],
      ['meta', 'remove'],
      ['quota', 'set', 'photos'],
      ['quota', 'set', '--bytes', '1GiB'],
      ['quota', 'set', 'photos', '--cluster', '--bytes', '1GiB'],
      ['quota', 'set', 'photos', '--bytes', 'much'],
      ['quota', 'set', 'photos', '--objects', '1.5'],
      // The cluster would read 0 as "no limit".
      ['quota', 'set', 'photos', '--objects', '0'],
      ['quota', 'set', 'photos', '--bytes', '0'],
      ['repair', 'set', '--rate', '0'],
      ['quota', 'set', 'NO', '--objects', '1'],
      ['repair', 'set'],
      ['repair', 'set', '--preset', 'furious'],
      ['repair', 'set', '--rate', 'fast'],
      ['repair', 'pause', '--for', 'ever'],
    ]
    for (const args of wrong) {
      const { code, out, err } = await run(...args)
      expect([code, out], `${args.join(' ')}: ${err}`).to.deep.equal([2, ''])
      expect(err, args.join(' ')).to.match(/^holdfast: [^\n]*\n$/)
    }
  })

  describe('meta', () => {
    it('ls shows roles, versions and what is low on space', async () => {
      fake.members.push({ id: 'w1', addresses: ['w1:7400'], role: 'witness', lowSpace: true })
      const { code, out } = await run('meta', 'ls')
      expect(code).to.equal(0)
      expect(out).to.match(/m1 +leader +yes +m1:7400 +3 +100 +2\n/)
      expect(out).to.match(/w1 +witness +NO +w1:7400 +0 +0 +\? +low space\n/)
      const members = (await json('meta', 'ls')) as unknown as StatusMeta[]
      expect(members.map((member) => member.role)).to.deep.equal(['leader', 'follower', 'follower', 'witness'])
    })

    it('add waits until the node is a voter and prints progress on stderr', async () => {
      fake.catchUps = 2
      const { code, out, err } = await run('meta', 'add', 'm4=10.0.0.4:7400', '--json')
      expect(code, err).to.equal(0)
      expect(JSON.parse(out)).to.deep.include({ id: 'm4', address: '10.0.0.4:7400', role: 'follower' })
      expect(err).to.equal('m4 is a learner and is catching up: entry 50 of 100\n'.repeat(2))
    })

    it('add exits with 5 after --timeout and says that the change continues', async () => {
      fake.catchUps = 1
      let asked = 0
      cluster.meta.before = (request) => (request.addMetaMember && ++asked > 1 ? 'hang' : undefined)
      const { code, err } = await run('meta', 'add', 'm4=10.0.0.4:7400', '--timeout', '300ms')
      expect(code).to.equal(5)
      expect(err).to.match(/entry 50 of 100: the change continues in the background, check "holdfast meta ls"\n$/)
    })

    it('add warns that the node may already be a learner when the request times out', async () => {
      cluster.meta.before = (request) => (request.addMetaMember ? 'hang' : undefined)
      const { code, err } = await run('meta', 'add', 'm4=10.0.0.4:7400', '--timeout', '300ms')
      expect(code).to.equal(5)
      expect(err).to.match(
        /m4 may be a learner already: the change continues in the background, check "holdfast meta ls"\n$/,
      )
    })

    it('remove shows the remaining nodes and proceeds if they tolerate a failure', async () => {
      fake.members.push({ id: 'm4', addresses: ['m4:7400'], role: 'follower', reachable: true })
      const { code, out } = await run('meta', 'remove', 'm4')
      expect(code).to.equal(0)
      expect(out).to.match(
        /^remove m4 \(follower, m4:7400\): m1, m2, m3 remain, 2 must be up: 1 node may fail\nremoved m4/,
      )
    })

    it('remove exits with 4 if no failure tolerance would remain, and proceeds with --yes', async () => {
      const refused = await run('meta', 'remove', 'm3', '--json')
      expect([refused.code, refused.out]).to.deep.equal([4, ''])
      expect(refused.err).to.match(
        /^holdfast: not done: remove m3 .*: m1, m2 remain, 2 must be up: none may fail: .*--yes\n$/,
      )
      expect(fake.members).to.have.lengthOf(3)
      expect(await json('meta', 'remove', 'm3', '--yes')).to.deep.include({
        removed: 'm3',
        voters: ['m1', 'm2'],
        spare: 0,
      })
      expect(fake.members).to.have.lengthOf(2)
    })

    it('remove exits with 3 for an unknown node', async () => {
      const { code, err } = await run('meta', 'remove', 'n3', '--yes')
      expect(code).to.equal(3)
      expect(err).to.include('"n3" is not a meta node of this cluster: it has m1, m2, m3')
    })

    it('transfer prints the new leader and the time without a leader', async () => {
      expect((await run('meta', 'transfer', 'm3')).out).to.equal('m3 is the leader; 12 ms without a leader\n')
      expect(await json('meta', 'transfer')).to.deep.equal({ leader: 'm2', tookMs: 12 })
    })

    it('computes the quorum and failure tolerance after a removal', () => {
      const member = (id: string, role: StatusMeta['role'], reachable = true): StatusMeta => ({
        id,
        role,
        reachable,
        address: '',
        term: 0,
        applied: 0,
        versionMax: 2,
        lowSpace: false,
      })
      const five = ['a', 'b', 'c', 'd', 'e'].map((id) => member(id, 'follower'))
      expect(planRemove(five, 'a')).to.deep.include({ needed: 3, spare: 1 })
      const oneSilent = [...five.slice(0, 4), member('e', 'follower', false)]
      expect(planRemove(oneSilent, 'a')).to.deep.include({ needed: 3, spare: 0, silent: ['e'] })
      expect(planRemove(oneSilent, 'e'), 'the one that is gone costs nothing').to.deep.include({ spare: 1 })
      const withLearner = [...five.slice(0, 3), member('d', 'learner')]
      expect(planRemove(withLearner, 'd')).to.deep.include({ voters: ['a', 'b', 'c'], spare: 1 })
      const pair = [member('a', 'leader'), member('b', 'follower'), member('w', 'witness')]
      expect(planRemove(pair, 'w')).to.deep.include({ voters: ['a', 'b'], needed: 2, spare: 0 })
    })
  })

  describe('quota', () => {
    it('sets one limit, keeps the other, and removes a limit', async () => {
      const photos = { bucket: 'photos', bytes: 10, objects: 1 }
      expect(await json('quota', 'set', 'photos', '--bytes', '10GiB')).to.deep.equal({
        ...photos,
        bytesMax: 10 * 1024 ** 3,
        objectsMax: 0,
      })
      expect(await json('quota', 'set', 'photos', '--objects', '1000')).to.deep.include({ bytesMax: 10 * 1024 ** 3 })
      expect(await json('quota', 'set', 'photos', '--bytes', 'none')).to.deep.include({ bytesMax: 0, objectsMax: 1000 })
      expect((await run('quota', 'set', '--cluster', '--objects', '5')).code).to.equal(0)
      const { out } = await run('quota', 'ls')
      expect(out).to.match(/\(cluster\) +10 B +- +1 +5\n/)
      expect(out).to.match(/photos +10 B +- +1 +1000\n/)
    })

    it('reports an error from the cluster', async () => {
      cluster.meta.before = (request) =>
        request.setQuota ? new StoreError('INCOMPATIBLE_VERSION', 'quotas need version 2') : undefined
      expect((await run('quota', 'set', '--cluster', '--objects', '5')).code).to.equal(1)
    })

    it('reads sizes', () => {
      expect(['0', '5', '1.5KiB', '2 GiB', 'none'].map((text) => parseSize(text, '--bytes'))).to.deep.equal([
        0,
        5,
        1536,
        2 * 1024 ** 3,
        0,
      ])
      for (const text of ['', '-1', '1XB', '1.5', '9e9', '99999999PiB'])
        expect(() => parseSize(text, '--bytes'), text).to.throw('--bytes')
    })
  })

  describe('upgrade', () => {
    it('shows what each node supports and raises the version with --yes only', async () => {
      const shown = await run('upgrade')
      expect(shown.code).to.equal(0)
      expect(shown.out).to.match(
        /^version 1 is active; every node supports version 2: .*--yes.*cannot be undone[^]*s1 +storage +2\n/,
      )
      expect(fake.version).to.equal(1)
      expect(await json('upgrade', '--yes')).to.deep.include({ version: 2, raised: true })
      expect(await json('upgrade', '--yes')).to.deep.include({ version: 2, raised: false })
      expect((await run('upgrade')).out).to.include('nothing to do')
    })

    it('names nodes whose version is unknown, and exits with 4 on --yes', async () => {
      fake.versions.push({ id: 's2', kind: 'storage', versionMax: 0 })
      expect((await run('upgrade')).out).to.match(/the supported version of s2 is unknown[^]*s2 +storage +\?\n/)
      const { code, err } = await run('upgrade', '--yes')
      expect(code).to.equal(4)
      expect(err).to.match(/^holdfast: not done: version 1: the supported version of s2[^\n]*\n$/)
      expect(fake.version).to.equal(1)
    })
  })

  describe('deletes', () => {
    it('resume only with --yes, after showing what would be deleted', async () => {
      expect((await run('deletes', 'status')).out).to.equal('deletes are running normally\n')
      const awaited = [{ node: 's3', disk: 7, attached: false }]
      Object.assign(fake, { held: true, incarnation: 2, unknownReplicas: 5, awaited })
      expect(await json('deletes', 'status')).to.deep.include({ held: true, incarnation: 2, awaited })
      expect((await run('deletes', 'status')).out).to.match(/s1 +3 +5 +0000000000010001 +0000000000010009\n/)
      const refused = await run('deletes', 'resume')
      expect([refused.code, refused.out]).to.deep.equal([4, ''])
      expect(refused.err).to.match(
        /incarnation 2\): 5 replicas .* does not reference.*disk 7 of s3 \(unavailable\).*--give-up\n$/,
      )
      expect((await run('deletes', 'resume', '--yes')).code).to.equal(4)
      expect(await json('deletes', 'resume', '--give-up', '--yes')).to.deep.include({ held: false })
      expect((await run('deletes', 'resume')).code, 'nothing is held').to.equal(0)
    })
  })

  describe('scrub', () => {
    it('shows progress, rate, overdue time and findings, per disk and in total', async () => {
      const report = { state: 'running', pass: 2, totalBytes: 2 ** 30, startedMs: 1_700_000_000_000, findings: 1 }
      fake.scrub = {
        scannedBytes: 2 ** 29,
        totalBytes: 2 ** 31,
        bytesPerSecond: 2 ** 20,
        debtSeconds: 7200,
        found: 300,
        open: 1,
        disks: [
          {
            node: 's1',
            disk: 1,
            report: { ...report, scannedBytes: 2 ** 29, bytesPerSecond: 2 ** 20, debtSeconds: 7200 },
          },
          { node: 's2', disk: 2, report: { state: 'paused', direct: true, notes: ['extent 4: damaged'] } },
        ],
        findings: [
          { finding: { chunk: 65_536, node: 's1', disk: 1, finding: 'block 1', foundMs: 1 }, state: 'quarantined' },
          { finding: { chunk: 65_537, node: 's2', disk: 2, finding: 'block 2' }, state: 'repaired', source: 's3' },
        ],
      }
      const { code, out, err } = await run('scrub', 'status')
      expect(code, err).to.equal(0)
      expect(out).to.match(
        /^last scrub: never; current pass 25 % of 2.0 GiB, 1.0 MiB\/s, 8m 32s left; overdue by 2h 00m; paused on 1 disk; 300 findings, 1 open\n/,
      )
      expect(out).to.match(
        /s1 +1 +running +2 +50 % of 1.0 GiB +1.0 MiB\/s +2h 00m +2023-11-14 22:13:20 +never +1 +page cache\n/,
      )
      expect(out).to.include('! s2, disk 2: extent 4: damaged\n')
      expect(out).to.match(
        /corrupt replicas, the newest 2 of 300:\n[^]*s1 +1 +quarantined +block 1\n[^]*repaired from s3/,
      )
      const status = await json('scrub', 'status')
      expect(status).to.deep.include({ found: 300, open: 1, debtSeconds: 7200 })
      expect((status['disks'] as Record<string, unknown>[])[1]).to.deep.include({ node: 's2', direct: true, pass: 0 })
      expect((status['findings'] as Record<string, unknown>[])[0]).to.deep.include({ source: null, node: 's1' })
    })

    it('starts, pauses and resumes on all nodes or one, and fails when a disk refuses', async () => {
      expect((await run('scrub', 'start')).out).to.equal('scrub of 4 disks: started\n')
      expect(await json('scrub', 'pause', '--node', 's1')).to.deep.equal({ disks: 1, refused: [] })
      const { code, out } = await run('scrub', 'resume', '--node', 's4')
      expect([code, out]).to.deep.equal([5, 'scrub of 1 disk: resumed\n! failed on s4, disk 4: too old\n'])
      expect((await run('scrub', 'start', '--node', 'S 4')).code).to.equal(2)
      expect(fake.directed).to.deep.equal(['start all', 'pause s1', 'resume s4'])
    })
  })

  it('status shows the version and the roles', async () => {
    fake.members.push({ id: 'm4', addresses: ['m4:7400'], role: 'learner', reachable: true, lowSpace: true })
    const { code, out, err } = await run('status')
    expect(code, err).to.equal(0)
    expect(out).to.match(/cluster +.*, version \d/)
    expect(out).to.match(/m4 +learner +yes .*low space/)
  })

  it('change the mode of a storage node, and show the impact before a harmful change', async () => {
    expect(await json('node', 'maintenance', 's1', '--for', '10m')).to.deep.include({ node: 's1', done: true })
    await json('node', 'drain', 's1')
    expect((await run('node', 'remove', 's1', '--disk', '4')).out).to.equal(
      'disk 4 of node s1 is removed: its chunks are re-replicated from the other nodes\n',
    )
    expect(fake.directed).to.deep.equal(['maintenance s1 600000 0', 'drain s1 0 0', 'remove s1 0 4'])
    fake.impact = { chunks: 5, lost: 1, lastCopy: 2, belowFloor: 3, examples: [65536] }
    const refused = await run('node', 'remove', 's1', '--json')
    expect(`${refused.code} ${refused.out}`).to.match(/^4 \{"node":"s1","done":false,"impact":\{"chunks":5,"lost":1,/)
    expect(refused.err).to.equal(
      'holdfast: not done: remove s1: it holds replicas of 5 chunks; without it: 1 chunk with no replica, 2 chunks with one replica left (0000000000010000): drain it first, or give --yes\n',
    )
    fake.impact = { chunks: 5, lost: 1, lastCopy: 0, belowFloor: 1, examples: [65536, 65537] }
    expect((await run('node', 'remove', 's1')).err).to.include('1 chunk with no replica (0000000000010000):')
    expect((await run('node', 'remove', 's1', '--yes')).out).to.equal(
      'node s1 is removed, and can no longer register: 1 chunk that had no other replica cannot be read unless "holdfast node activate s1" restores the node; its other chunks are re-replicated from the other nodes\n',
    )
    expect((await run('node', 'remove', 's1', '--disk', '4', '--yes')).out).to.match(
      /^disk 4 of node s1 is removed: 1 chunk that had no other replica cannot be read unless the disk is reinstalled; /,
    )
    expect((await run('node', 'activate', 'S1')).code).to.equal(2)
    expect((await run('node', 'activate', 's9')).code).to.equal(3)
    expect((await run('node', 'remove', 's1', '--disk', 'x')).code).to.equal(2)
  })

  it('say whether a drain is blocked by missing nodes or by full ones', async () => {
    fake.impact = { chunks: 5, belowFloor: 1, stuck: 5 }
    expect((await run('node', 'drain', 's1')).err).to.match(
      /5 chunks would stay, because no other node is available or .*: add a node/,
    )
    const disks = [{ number: 4, state: 'ok', capacityBytes: 2 ** 30, usedBytes: 2 ** 30, freeForNewBytes: 0 }]
    fake.status = { nodes: [{ id: 's4', health: 'up', mode: 'active', disks }] }
    expect((await run('node', 'drain', 's1')).err).to.match(
      /no other node has space \(full: s4\) or .*: free up space, add a node/,
    )
  })

  it('report what a harmful drain has no space for, and which puts would be refused after it', async () => {
    const mib = 2 ** 20
    fake.impact = { chunks: 5, belowFloor: 1, moveBytes: 320 * mib, roomBytes: 75 * mib }
    expect((await run('node', 'drain', 's1')).err).to.equal(
      'holdfast: not done: drain s1: 320 MiB would have to move, and the other nodes have space for 75 MiB of it: free up space, add a node, or give --yes to move what can be moved\n',
    )
    const putsRefused = 'only 1 zone could take chunks, but --min-zones requires 2'
    fake.impact = { chunks: 5, belowFloor: 1, fewerZones: 2, putsRefused, examples: [65536] }
    expect((await run('node', 'drain', 's1')).err).to.include(
      `s1: it would leave 2 chunks in fewer zones than --min-zones requires: add a node in another zone; new objects would be refused: ${putsRefused}, or`,
    )
    expect((await run('node', 'maintenance', 's1')).err).to.include(
      `without it: 1 chunk below minimum replicas, 2 chunks in fewer zones than --min-zones requires (0000000000010000); new objects would be refused: ${putsRefused}: wait for repair, add a node, or give --yes`,
    )
  })

  it('report that a stripe would no longer fit, and how stripes are counted', async () => {
    const erasureRefused = 'bucket pets uses erasure coding 4+2, which needs 6 nodes, but 5 would be left: add a node'
    fake.impact = { chunks: 5, members: 5, belowFloor: 5, lastCopy: 5, erasureRefused, examples: [65536] }
    for (const action of ['drain', 'remove']) {
      expect((await run('node', action, 's1')).err).to.include(`${action} s1: ${erasureRefused}, or give --yes`)
    }
    fake.impact = { ...fake.impact, erasureRefused: '' }
    expect((await run('node', 'maintenance', 's1')).err).to.include('can lose n more nodes as n + 1 replicas')
  })

  describe('incident', () => {
    const incident = {
      id: 7,
      kind: 'node',
      subject: 's2',
      cause: 'its stream broke',
      lastGoodMs: 1_000_000,
      detectedMs: 1_000_400,
      decidedMs: 1_005_000,
      wholeMs: 1_012_000,
      verifiedMs: 1_013_000,
      steadyMs: 1_000_900,
      closedMs: 1_020_000,
      chunksRepaired: 12,
      chunksVerified: 12,
      decisions: [{ atMs: 1_005_000, text: 'repair began' }],
      checks: [{ name: 'response-time', before: 5000, after: 9000, verdict: 'failed' }],
    }

    it('lists failures and the availability of the cluster', async () => {
      const summary = { windowMs: 100_000, opened: 1, outageMs: 100, meanDetectMs: 400, meanRecoverMs: 13_000 }
      fake.incidents = { incidents: [incident], summary }
      const { out } = await run('incident', 'ls')
      expect(out).to.contain('1 incident over the last 1m 40s, 0 open; 99.90 % available (3.0 nines)')
      expect(out).to.match(/7 .*node s2 +closed +0\.4s +13s +12/)
      expect(await json('incident', 'ls')).to.have.nested.property('summary.availability', 0.999)
      for (const window of ['720h', '30d', '365d'])
        expect((await run('incident', 'ls', '--window', window)).code, window).to.equal(0)
    })

    it('shows a timeline that starts when the node was last seen healthy', async () => {
      fake.incidents = { incidents: [incident] }
      const { out } = await run('incident', 'show', '7')
      for (const line of [
        /T1 +\+0\.4s/,
        /T2 +\+5\.0s/,
        /T3 +\+13s/,
        /T4 +\+0\.9s/,
        /response-time +5\.0 ms +9\.0 ms +failed/,
      ]) {
        expect(out).to.match(line)
      }
      expect((await run('incident', 'show', '8')).code).to.equal(3)
      expect((await run('incident', 'show', 'x')).code).to.equal(2)
    })

    it('shows the election for a meta leader failure, and no chunk statistics', async () => {
      fake.incidents = { incidents: [{ ...incident, kind: 'meta-leader', subject: 'm1', outageMs: 300 }] }
      const { out } = await run('incident', 'show', '7')
      expect(out).to.match(/T2 +\+5\.0s +another meta node was elected/)
      expect(out).to.match(/^outage +0\.3s$/m)
      expect(out).not.to.match(/at risk|repaired|lost/)
    })
  })

  describe('doctor', () => {
    it('prints scope, logs, impact and advice in order, and changes nothing', async () => {
      fake.status = {
        verdict: 'degraded',
        codes: [
          { code: 'NODE_DOWN', severity: 'warning', summary: 'storage s2 down' },
          { code: 'FROM_THE_FUTURE', severity: 'warning', summary: 'who knows' },
          { code: 'CHUNKS_LOST', severity: 'critical', summary: '2 chunks with no available replica' },
        ],
        chunks: { total: 9, degraded: 2, lost: 2 },
        meta: [{ id: 'm2', role: 'follower', reachable: false }],
      }
      logs = [{ timeMs: 1000, node: 's2', level: 'error', text: 'disk failed' }]
      const { code, out, err } = await run('doctor')
      expect(code, err).to.equal(0)
      const order = ['1. Scope', '2. Logs', 'disk failed', '3. Impact', '2 chunks cannot be read now', '4. Advice']
      const places = [...order, 'NODE_DOWN', 'CHUNKS_LOST', 'FROM_THE_FUTURE'].map((text) => out.indexOf(text))
      expect(places).to.deep.equal([...places].sort((a, b) => a - b))
      expect(places).not.to.include(-1)
      expect(out).to.contain('"holdfast help nodes/node-down"').and.contain('no leader; no answer from m2')
    })

    it('says "nothing to do" only when it has no advice', async () => {
      fake.status = { verdict: 'healthy', codes: [], clusterVersion: 5 }
      expect((await run('doctor')).out).to.match(/4\. Advice\n {3}SMART is read for 0.*\n {3}no archive protects.*\n$/)
      fake.status = { verdict: 'healthy', codes: [], clusterVersion: 4, nodes: [] }
      expect((await run('doctor')).out).to.contain('nothing to do')
    })
  })
})
