/** A machine's part in a rolling upgrade, the plan of a roll, and its flags. */

import { setImmediate as turn } from 'node:timers/promises'
import { expect } from 'chai'
import {
  addressReason,
  isAddressKept,
  planRoll,
  raiseProblem,
  releaseNotices,
} from '../../../src/core/releases/plan.ts'
import { createNodeEntropy } from '../../../src/drivers/system/entropy.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { compareReleases, parseReleaseState, type ReleaseState } from '../../../src/model/releases/release.ts'
import { MachineReleases } from '../../../src/server/releases/machine-releases.ts'
import { runHoldfast } from '../../support/command-line.ts'

const installed = [
  { name: '1.0', clusterVersion: 5 },
  { name: '1.1', clusterVersion: 6 },
]

async function started(
  running: string,
  texts: Record<string, string>,
  startedBy: ReleaseState['startedBy'] = 'launcher',
) {
  const files = new Map(Object.entries(texts))
  const host = { nowMs: 0, isFull: false, problem: '', restarts: 0 }
  const timers: (() => void)[] = []
  const after = (_delayMs: number, run: () => void) => {
    timers.push(run)
    return { cancel: () => undefined }
  }
  const clock = { after, monotonicMs: () => host.nowMs, wallMs: () => expect.fail('the wall clock was read') }
  const releases = new MachineReleases({
    env: { clock: clock as never, entropy: createNodeEntropy() },
    running,
    startedBy,
    files: {
      read: async (name) => (files.has(name) ? Buffer.from(files.get(name)!) : undefined),
      write: async (name, bytes) => {
        if (host.isFull) throw new StoreError('IO', 'no space left')
        files.set(name, Buffer.from(bytes).toString())
      },
      remove: async (name) => void files.delete(name),
    },
    say: () => undefined,
    installed: () => installed,
    problem: async () => host.problem,
    restart: () => void host.restarts++,
  })
  /** Every timer fires once a second. */
  const pass = async (seconds: number): Promise<void> => {
    for (let left = seconds; left > 0; left--, host.nowMs += 1000) {
      for (const run of timers.splice(0)) run()
      await turn()
    }
  }
  releases.run(new AbortController().signal).catch(() => undefined)
  releases.ready()
  await pass(1)
  const restart = (release: string, run = releases.state.run) =>
    releases.actions.restartServer({ run, release, trialMs: 60_000 })
  return { releases, host, pass, restart, files: () => Object.fromEntries(files) }
}

const onTrial = () => started('1.1', { release: '1.0\n', 'release.trial': '1.1\n60\n' })

describe('the releases of a machine', () => {
  it('records its first release, and drops a request that the launcher has not taken', async () => {
    expect((await started('1.0', {})).files()).to.eql({ release: '1.0\n' })
    expect((await started('1.0', { release: '1.0\n', 'release.next': '1.1\n' })).files()).to.eql({ release: '1.0\n' })
  })

  it('restarts once for a repeated request, and not for that of another run', async () => {
    const { restart, pass, host, files } = await started('1.0', {})
    await restart('1.0', 'earlier')
    await Promise.all([restart('1.1'), restart('1.1')])
    await pass(2)
    expect(host.restarts).to.equal(1)
    expect(files()).to.eql({ release: '1.0\n', 'release.next': '1.1\n60\n' })
  })

  it('does not stop for a path, on a full disk, on trial or without the launcher (roll rules 3 and 4)', async () => {
    const [full, trial, foreground] = [await started('1.0', {}), await onTrial(), await started('1.0', {}, 'none')]
    expect(await full.restart('../1.1')).to.include('not installed')
    full.host.isFull = true
    expect(await full.restart('1.1')).to.include('no space')
    expect(await trial.restart('1.1')).to.include('not finished')
    expect(await foreground.restart('1.0')).to.include('start the server again')
    for (const one of [full, trial, foreground]) expect(await one.pass(1).then(() => one.host.restarts)).to.equal(0)
  })

  it('records a release only after it has served without a break (roll rule 2)', async () => {
    const { pass, host, files, releases } = await onTrial()
    for (const problem of ['', 'a process has ended', '']) {
      host.problem = problem
      await pass(8)
    }
    host.isFull = true
    await pass(20)
    expect(releases.state).to.include({ phase: 'trial', chosen: '1.0', problem: 'no space left' })
    expect(raiseProblem({ name: 'a', state: releases.state, isOld: false }, 6)).to.include('release 1.0')
    host.isFull = false
    await pass(1)
    expect(files()).to.eql({ release: '1.1\n1.0\n' })
  })

  it('waits for the approval of a roll until its lease ends (roll rule 5)', async () => {
    const { pass, releases } = await onTrial()
    await releases.actions.holdForRoll({ roll: 'one', isHeld: true })
    await releases.actions.holdForRoll({ roll: 'other', isHeld: false })
    await pass(29)
    expect(releases.state).to.include({ phase: 'trial', roll: 'one' })
    await pass(2)
    expect(releases.isRolling).to.equal(false)
  })
})

describe('the plan of a roll', () => {
  async function machines(...changes: Partial<ReleaseState>[]) {
    const { state } = (await started('1.0', {})).releases
    return changes.map((change, at) => ({ name: 'abc'.charAt(at), state: { ...state, ...change }, isOld: false }))
  }

  it('orders releases', () => {
    const names = ['0.5.0', '0.5.0+1', '0.5.2', '0.5.10', '0.6.0-rc.2', '0.6.0~rc.10', '0.6.0', '0.10.0']
    expect(names.toReversed().sort(compareReleases)).to.eql(names)
  })

  it('continues with the machines that are left, and keeps each release in a plain restart', async () => {
    const mixed = await machines({ running: '1.1', chosen: '1.1' }, {})
    expect(planRoll(mixed, 5, {})).to.eql([{ machine: 'b', from: '1.0', to: '1.1', canGoBack: true }])
    expect(planRoll(mixed, 5, { restart: true }).map(({ to }) => to)).to.eql(['1.1', '1.0'])
    expect(releaseNotices(mixed)[0]?.summary).to.include('release 1.1 is installed on b, but')
    expect(() => planRoll(mixed, 6, { to: '1.0' })).to.throw('cannot run the active cluster version 6')
  })

  it('refuses a release that one machine lacks', async () => {
    const some = await machines({}, { installed: installed.slice(0, 1) })
    expect(() => planRoll(some, 5, {})).to.throw('on b, release 1.1 is not installed')
  })

  it('waits for a standby of the floating address, unless there can be none', () => {
    expect(addressReason({ holders: ['a'], standbys: [] }, 'a', 3)).to.include('no other machine')
    expect(addressReason({ holders: ['a'], standbys: ['b'] }, 'a', 3)).to.equal('')
    expect(addressReason({ holders: ['a'], standbys: [] }, 'a', 1)).to.equal('')
    expect(addressReason({ holders: ['a'], standbys: [] }, 'b', 3)).to.equal('')
    expect(['a', 'b', 'c'].filter((name) => isAddressKept({ holders: ['a'], standbys: ['b'] }, name))).to.eql([
      'a',
      'b',
    ])
    expect(isAddressKept({ holders: [], standbys: ['a'] }, 'a')).to.equal(false)
  })

  it('ignores a malformed report', async () => {
    const [odd] = await machines({ running: '1\n' })
    for (const json of ['', 'null', '{}', JSON.stringify(odd?.state)]) expect(parseReleaseState(json)).to.equal(null)
  })

  it('does not raise the cluster version when --roll is forgotten (roll rule 6)', async () => {
    for (const flags of [['--to', '1.1'], ['--restart'], ['--wait', '5m']]) {
      const { code, err } = await runHoldfast(['upgrade', '--yes', ...flags], {
        connect: () => expect.fail('connected'),
      })
      expect([code, err]).to.eql([2, `holdfast: ${flags[0]} needs --roll\n`])
    }
  })
})
