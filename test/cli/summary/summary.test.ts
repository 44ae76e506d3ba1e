/** What `status` says on a terminal, and the order of the advice of `doctor`. */

import { expect } from 'chai'
import { showStatus } from '../../../src/cli/admin/status.ts'
import { failureOf } from '../../../src/cli/summary/failure.ts'
import { protectionOf } from '../../../src/cli/summary/protection.ts'
import { showSummary } from '../../../src/cli/summary/text.ts'
import type { ClusterStatus } from '../../../src/sdk/api/admin-types.ts'
import type { DrillStatus } from '../../../src/sdk/drills/types.ts'
import { statusOf } from '../../../src/sdk/entries.ts'
import { v1 } from '../../../src/wire/messages.ts'
import { createFakeCluster } from '../../sdk/fakes/cluster.ts'
import { runOnFake } from '../../support/command-line.ts'

const [GiB, dayMs] = [2 ** 30, 86_400_000]
const nowMs = Date.UTC(2030, 0, 31)
const empty = statusOf(v1.StatusReply.decode(v1.StatusReply.encode({ chunks: {}, repair: {} }).finish()))
const noDrills: DrillStatus = { running: null, last: null, unavailable: null }
const counts = (disks: number, machines: number) => ({ disks, machines, zones: 0 })
const finding = (code: string, severity = 'warning', summary = code.toLowerCase()) => ({ code, severity, summary })

function node(machine: string, change: object = {}) {
  const disks = ['a', 'b'].map((name, at) => ({ number: at + 1, path: `/disks/${name}`, serial: '', state: 'ok' }))
  return { id: machine, machine, health: 'up', mode: 'active', disks, faults: [], ...change }
}

const archive = {
  name: 'main',
  readOnly: false,
  state: 'active',
  settings: { excluded: [] },
  point: { ageMs: 600_000, state: 'complete' },
  proven: { ageMs: 3 * dayMs },
  rehearsal: { outcome: 'passed' },
  late: false,
  partial: null,
  lost: null,
  failures: [],
}

/** Three healthy machines with undo and an archive. */
function cluster(change: object = {}): ClusterStatus {
  return {
    ...empty,
    verdict: 'healthy',
    objects: 12,
    bytes: 2 * GiB,
    nodes: ['a', 'b', 'c'].map((name) => node(name)),
    meta: ['a', 'b', 'c'].map((machine) => ({ id: machine, machine, reachable: true })),
    tolerance: { ...counts(1, 1), data: counts(2, 2), metadata: counts(1, 1) },
    scrub: { disks: [{ finishedMs: nowMs - dayMs }, { finishedMs: nowMs - 4 * dayMs }] },
    space: { freeBytes: 108 * GiB, usable: { replicas: 3, bytes: 36 * GiB } },
    undo: { horizonMs: nowMs - 7 * dayMs, limitedBy: 'period', defaultPeriodMs: 1, bucketsOn: 2, bucketsOff: 0 },
    archives: [archive],
    ...change,
  } as unknown as ClusterStatus
}

function protection(loss: string, change: object, drills: DrillStatus = noDrills): string {
  const { state, text } = protectionOf({ status: cluster(change), drills, nowMs }).find((one) => one.loss === loss)!
  return `${state}: ${text}`
}

const drill = (scenario: string, days: number, passed: boolean) => ({
  id: '',
  scenario,
  startedMs: nowMs - days * dayMs,
  passed,
})

describe('the summary of the status', () => {
  it('shows the usable space and four losses with their proofs, in ten lines of 80 columns', () => {
    const latest = [drill('wrong-delete', 2, true), drill('lose-machine-silently', 9, true)]
    expect(showSummary({ status: cluster(), drills: { ...noDrills, latest }, nowMs }, 80).split('\n')).to.eql([
      'healthy',
      'space   36 GiB more fit; 2.0 GiB stored in 12 objects',
      '',
      'protected against',
      '  a disk          yes     any 1 disk may fail; all copies verified 4 days ago',
      '  a machine       yes     any 1 machine may fail; drill passed 9 days ago',
      '  a wrong delete  yes     undo reaches back 6 days 23 h; drill passed 2 days ago',
      '  the site        yes     archived 10 min ago; restore rehearsed 3 days ago',
      '',
      '"holdfast status --details" shows everything',
    ])
  })

  it('gives the missing command for each loss', () => {
    const none = { ...counts(0, 0), data: counts(0, 0), metadata: counts(0, 0) }
    const single = { nodes: [node('a', { disks: [{}] })], meta: [{ machine: 'a' }], tolerance: none, rescue: {} }
    const undo = { horizonMs: 0, defaultPeriodMs: 0, bucketsOn: 0, bucketsOff: 2 }
    expect(protection('a disk', single)).to.match(/^no: .*"holdfast disk add /)
    expect(protection('a machine', single)).to.match(/^no: .*add 2 more: "holdfast token create"/)
    expect(protection('a wrong delete', { undo })).to.match(/^no: .*"holdfast defaults set --undo 7d"/)
    expect(protection('a wrong delete', { undo: undefined })).to.match(/^no: .*"holdfast upgrade"/)
    expect(protection('the site', { archives: undefined })).to.match(/^no: .*"holdfast archive add /)
    expect(protection('a machine', {})).to.match(/^yes: .*not proven: "holdfast drill lose-machine --live"/)
  })

  it('says why a healthy cluster has a NO, and advises nothing that a local cluster cannot do', () => {
    const text = (change: object): string => showSummary({ status: cluster(change), drills: noDrills, nowMs }, 200)
    const gaps = /^healthy: the cluster works now, but its protection has gaps\n/
    expect(text({ archives: [] }))
      .to.match(gaps)
      .and.not.include('local cluster')
    expect(text({ archives: [{ ...archive, late: true }] })).to.match(gaps)

    const address = '127.0.0.1:7400'
    const local = {
      nodes: [node('a', { address, disks: [{}] })],
      meta: [{ machine: 'a', address }],
      tolerance: { ...counts(0, 0), data: counts(0, 0), metadata: counts(0, 0) },
    }
    expect(text(local)).to.match(gaps)
    expect(text(local)).to.match(
      /a disk +NO +all copies are on one drive\n +a machine +NO +all nodes run on this machine\n/,
    )
    expect(text(local)).to.match(/^note +this local cluster .*"holdfast help server"$/m)
    // `server --single` listens on loopback too.
    expect(text({ ...local, rescue: {} }))
      .to.match(gaps)
      .and.include('"holdfast disk add')
      .and.not.include('local cluster')
  })

  it('does not count a metadata backup, a restored archive or an unfinished one as a copy of the site', () => {
    const lastBackup = { createdMs: nowMs, ageMs: 0, stale: false, machines: [] }
    for (const archives of [undefined, [{ ...archive, readOnly: true }], [{ ...archive, point: null }]])
      expect(protection('the site', { archives, lastBackup })).to.match(/^no: /)
  })

  it('says "partly" for every gap in an archive, in undo or in a drill', () => {
    for (const gap of [
      { late: true },
      { state: 'paused' },
      { lost: 'files' },
      { point: { ageMs: 1, state: 'damaged' } },
      { rehearsal: { outcome: 'failed' } },
      { failures: [{ count: 3 }] },
      { partial: {} },
      { rehearsalOverdue: true },
      { settings: { excluded: ['cache'] } },
    ])
      expect(protection('the site', { archives: [{ ...archive, ...gap }] }), JSON.stringify(gap)).to.match(/^partly/)
    expect(protection('the site', { notices: [finding('MASTER_KEY_NOT_EXPORTED')] })).to.match(
      /^partly.*"holdfast master-key export"/,
    )
    expect(protection('the site', { archives: [{ ...archive, late: true }, archive] })).to.match(/^yes/)
    expect(protection('a wrong delete', { undo: { ...cluster().undo, bucketsOff: 1 } })).to.match(/^partly.*1 bucket/)
    const latest = [drill('lose-machine', 5, true), drill('lose-machine-silently', 3, false)]
    expect(protection('a machine', {}, { ...noDrills, latest })).to.match(/^partly.*FAILED 3 days ago/)
  })

  it('archive rule 20: does not count an archive on a drive of the cluster, or one whose place is in doubt', () => {
    const at = (location?: object) => ({ ...archive, target: '/mnt/a', directory: {}, location })
    const site = (...archives: object[]): string => protection('the site', { archives })
    const shared = at({ kind: 'same-drive', sharedWith: '/disks/a' })
    expect(site(shared)).to.match(/^no: archive main is on the same drive as \/disks\/a: "holdfast archive add /)
    expect(site(at({ kind: 'memory' }))).to.match(/^no: .*in memory/)
    for (const location of [{ kind: 'unknown' }, { kind: 'same-machine' }, undefined])
      expect(site(shared, at(location))).to.match(/^unknown: archived 10 min ago, but \/mnt\/a /)
    expect(site(shared, at({ kind: 'separate' }))).to.match(/^yes: .*if \/mnt\/a is off site/)
  })

  it('says when an archive is read whole only in years, and when meta nodes may share a drive', () => {
    const archives = [{ ...archive, fullRead: { everyMs: 1920 * dayMs } }]
    expect(protection('the site', { archives })).to.match(/^yes: .*read whole only once in 5.3 years/)
    const tolerance = { ...counts(1, 0), data: counts(2, 0), metadata: counts(1, 0) }
    expect(protection('a disk', { tolerance })).to.match(/^partly: .*meta nodes of one machine/)
  })

  it('counts directories of one filesystem as one drive', () => {
    const on = (...names: string[]) => ({
      notices: [finding('FILESYSTEM_SHARED', 'notice')],
      nodes: names.map((filesystem, at) => node(`m${at}`, { disks: [{ filesystem }, { filesystem }] })),
    })
    expect(protection('a disk', on('x', 'x', 'x'))).to.match(/^no: all copies are on one drive/)
    expect(protection('a disk', on('x', 'x', 'z'))).to.match(/^partly: /)
    expect(protection('a disk', on('x', 'y', 'z'))).to.match(/^yes: any 1 drive/)
  })

  it('does not call the data unprotected while the leader checks it, or safe with one meta node', () => {
    const tolerance = { ...counts(0, 0), data: counts(0, 0), metadata: counts(1, 1) }
    for (const loss of ['a disk', 'a machine'])
      expect(protection(loss, { tolerance, codes: [finding('CHUNKS_CHECKING')] })).to.match(/^unknown: /)
    const alone = { meta: [{ machine: 'a' }], tolerance: { ...tolerance, data: counts(2, 2), metadata: counts(0, 0) } }
    expect(protection('a machine', alone)).to.match(/^no: the metadata has no copy/)
  })

  it('advises no drill during a failure, after a mass delete or while undo lacks space', () => {
    expect(protection('a wrong delete', { verdict: 'degraded' })).to.match(/not proven$/)
    expect(protection('a wrong delete', { notices: [finding('MASS_DELETE')] })).to.match(/not proven$/)
    const undo = { ...cluster().undo, limitedBy: 'space' }
    expect(protection('a wrong delete', { undo })).to.match(/^partly: .*limited by space; not proven$/)
  })

  it('claims no protection against a wrong delete while undo reaches back only seconds', () => {
    const undo = { ...cluster().undo, limitedBy: 'space', horizonMs: nowMs - 5000 }
    const short = { undo, notices: [finding('UNDO_SHORT')] }
    expect(protection('a wrong delete', short)).to.match(/^no: undo reaches back 5 s.*holdfast archive get/)
    expect(protection('a wrong delete', { ...short, archives: [] })).to.match(/no archive has earlier deletes$/)
  })

  describe('in a failure', () => {
    const deadDisk = node('c', { disks: [{ number: 5, path: '/disks/a', serial: '', state: 'failed' }] })
    const replace = 'failed: disk 5 (c:/disks/a): EIO; mount a new drive there and run "holdfast disk replace 5"'
    const bringBack = 'bring nodes back, and reactivate removed ones with "holdfast node activate ID"'
    const lost = finding('CHUNKS_LOST', 'critical', `7 chunks with no available replica: ${bringBack}`)
    const chunks = { ...empty.chunks, total: 20, degraded: 20, lost: 7, lastCopy: 3 }
    const meta = ['a', 'b', 'c'].map((machine) => ({ id: machine, machine, reachable: machine !== 'b' }))

    for (const [mode, code] of [
      ['active', 'MACHINE_DOWN'],
      ['maintenance', 'NODE_MAINTENANCE'],
    ] as const) {
      it(`says only to start the ${mode} machine if a disk has died beside it`, () => {
        const codes = [
          finding('META_DOWN', 'critical'),
          lost,
          finding('CHUNKS_LAST_COPY', 'critical'),
          finding('DISK_FAILED', 'warning', replace),
          finding(code, 'warning', 'start it or run "holdfast machine remove b"'),
        ]
        const nodes = [node('a'), node('b', { health: 'down', mode }), deadDisk]
        const status = cluster({ verdict: 'data-lost', codes, nodes, meta, chunks })
        const text = showSummary({ status, drills: noDrills, nowMs }, 200)
        expect(text).to.match(/^data missing: machine b is (down|stopped), and disk 5 \(c:\/disks\/a\) has failed\n/)
        expect(text).to.match(/^effect +7 chunks cannot be read/m)
        expect(text).to.match(/^next +start machine b\. Its disks may hold the missing data/m)
        expect(text).not.to.match(/machine remove|disk replace/)
      })
    }

    it('advises a new drive only while no data is missing', () => {
      const [codes, nodes] = [[finding('CHUNKS_DEGRADED'), finding('DISK_FAILED', 'warning', replace)], [deadDisk]]
      expect(failureOf(cluster({ codes, nodes }))).to.include({
        cause: 'a disk has failed: disk 5 (c:/disks/a): EIO',
        next: 'mount a new drive there and run "holdfast disk replace 5"',
      })
      expect(failureOf(cluster({ codes: [lost, ...codes], nodes, chunks }))?.next).to.equal(
        `keep every drive; ${bringBack}`,
      )
    })

    it('lets no irreversible step hide a fault', () => {
      const pending = [finding('VERSION_BEHIND'), finding('DELETES_HELD')]
      for (const code of ['DISK_FAILING', 'CORRUPTION_FOUND', 'CHUNKS_DEGRADED', 'CHUNKS_RESTORING', 'ARCHIVE_LATE'])
        expect(failureOf(cluster({ codes: [...pending, finding(code)] }))?.cause).to.equal(code.toLowerCase())
    })

    it('takes the cause and the step from the fields of a finding, whatever its summary says', () => {
      const summary = 'the disk is named "a: remove it": unplug it'
      const said = (parts: object) =>
        failureOf(cluster({ codes: [{ ...finding('META_LEARNER', 'warning', summary), ...parts }] }))
      const parts = { cause: 'the disk is named "a: remove it"', next: 'unplug it' }
      expect(said(parts)).to.include(parts)
      expect(said({ cause: summary })?.cause).to.equal(summary)
      expect(said({ cause: summary })?.next).to.match(/^Wait/)
      const missing = { ...lost, cause: 'gone: 7 chunks', next: 'look' }
      expect(failureOf(cluster({ codes: [missing], chunks }))).to.include({
        cause: missing.cause,
        next: 'keep every drive; look',
      })
    })

    it('prefers the advice in the summary of an older leader to that of its code', () => {
      for (const [code, facts, next] of [
        ['META_DOWN', 'meta b does not answer; b has another history', 'keep its directory'],
        ['META_DIVERGED', 'meta b has a state that differs from a', 'replace the one that is wrong'],
        ['PUTS_REFUSED', 'new objects are refused: the disks are full', 'add disks or remove objects'],
      ] as const)
        expect(failureOf(cluster({ codes: [finding(code, 'critical', `${facts}: ${next}`)] }))).to.include({ next })
      const brake = finding('STORM_BRAKE', 'critical', 'on hold; ends in 5m or with "holdfast repair resume"')
      expect(failureOf(cluster({ codes: [brake] }))?.next).to.include('have space')
    })

    it('says to mount the archive that may have the missing chunks, whatever else is critical', () => {
      const codes = [finding('META_DOWN', 'critical'), finding('ARCHIVE_NEEDED', 'warning', 'mount it at /mnt'), lost]
      expect(failureOf(cluster({ codes, chunks }))).to.include({
        cause: '7 chunks with no available replica',
        next: `keep every drive; mount it at /mnt; ${bringBack}`,
      })
    })

    it('leads with outdated meta nodes, and has a step for a code without a command and for an unknown one', () => {
      const codes = [finding('MACHINE_DOWN', 'critical'), finding('META_OUTDATED', 'critical')]
      expect(failureOf(cluster({ codes }))?.cause).to.equal('meta_outdated')
      expect(failureOf(cluster({ codes: [finding('META_LEARNER')] }))?.next).to.match(/^Wait/)
      expect(failureOf(cluster({ codes: [finding('FROM_THE_FUTURE')] }))?.next).to.include('doctor')
    })
  })

  it('puts an urgent notice first, names the others, and escapes control characters', () => {
    const codes = ['SCRUB_LATE', 'SMART_STALE', 'ARCHIVE_MISSING', 'CLOCK_SKEW']
    const notices = [...codes.map((code) => finding(code, 'notice')), finding('MASS_DELETE', 'notice', 'a\x1b[2Jb')]
    const text = showSummary({ status: cluster({ notices }), drills: undefined, nowMs }, 80)
    expect(text.match(/^notices? .*/gm)).to.eql([
      'notice  MASS_DELETE: a\\u001b[2Jb',
      'notice  SCRUB_LATE: scrub_late',
      'notices SMART_STALE, CLOCK_SKEW',
    ])
  })
})

describe('the forms of the status', () => {
  async function run(isTTY: boolean, ...args: string[]) {
    const fake = await createFakeCluster(3)
    fake.meta.admin.status = { verdict: 'healthy', notices: [finding('ALERTS_MISSING', 'notice')] }
    let out = ''
    const { code } = await runOnFake(fake, args, { stdout: { isTTY, write: (text: string) => (out += text) } })
    return { code, out }
  }

  it('are the summary on a terminal and the details in a pipe, unless a flag chooses', async () => {
    const json = await run(true, 'status', '--json')
    const details = { code: 0, out: `${showStatus(JSON.parse(json.out) as ClusterStatus)}\n` }
    expect([await run(false, 'status'), await run(true, 'status', '--details')]).to.eql([details, details])
    const summary = await run(true, 'status')
    expect(summary.out).to.include('protected against').and.not.include('can lose')
    expect(await run(false, 'status', '--summary')).to.eql(summary)
    expect((await run(true, 'status', '--summary', '--details')).code).to.equal(2)
  })

  it('do not make doctor say "nothing to do" beside the advice of a notice', async () => {
    const { out } = await run(false, 'doctor')
    expect(out).to.match(/4\. Advice\n {3}notice ALERTS_MISSING/)
    expect(out).not.to.include('nothing to do')
  })
})
