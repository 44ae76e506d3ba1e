/** Two default servers and a witness that is 40 ms away, with the real keepalived: each machine and each link fails in turn. */

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { availableParallelism, loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { expect } from 'chai'
import { addressFaults, runFault } from '../../support/address/faults.ts'
import type { HistoryResult } from '../../support/address/history-program.ts'
import { AddressSite, floating, type Server } from '../../support/address/site.ts'
import { addressNeeds } from '../../support/address/unit.ts'
import type { LoadResult } from '../../support/endpoint/load.ts'
import type { Program } from '../../support/endpoint/network.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

/** A fault lasts this long, so that an outage until its end exceeds the limit. */
const faultMs = 16_000

/** 5 s on a quiet host. Timeouts and the start of a leader take longer on an overloaded one. */
function outageMaxMs(): number {
  return 5000 * Math.min(3, Math.max(1, loadavg()[0]! / availableParallelism()))
}

function expectServed(name: string, { outageMs, failures, lost }: LoadResult): void {
  process.stdout.write(`      ${name}: ${Math.round(outageMs)} ms, ${failures.length} failed requests\n`)
  expect(lost).to.eql([])
  expect(outageMs).to.be.below(outageMaxMs())
}

requires(...addressNeeds(), 'python3').describe('the floating address of two servers and a witness', () => {
  const site = new AddressSite()
  let root = ''
  let witness: Server
  let history: Program

  before(async () => {
    await site.start((root = mkdtempSync(join(tmpdir(), 'holdfast-pair-'))), 2)
    witness = await site.addWitness(root, 40)
    site.startUnits()
    await until('the address is set', async () =>
      expect(await site.first.cli(`address set ${floating}`)).not.to.contain('exit code'),
    )
    await site.first.cli('mb history')
    const program = join(import.meta.dirname, '../../support/address/history-program.js')
    const command = [process.execPath, program, ...site.servers.map(({ dir }) => dir)]
    history = site.client.spawn(command, ['ignore', 'pipe', 'pipe', 'ipc'])
  })
  afterEach(function () {
    if (this.currentTest?.state === 'failed') process.stdout.write(`${site.logs}\n${history?.output}`)
  })
  after(async () => {
    await site.stop()
    rmSync(root, { recursive: true, force: true })
  })

  /** The holder leads. `begin` and `end` get it and the other server. */
  async function during(name: string, ...[begin, end]: ((holder: Server, other: Server) => Promise<unknown>)[]) {
    const holder = await site.untilSettled()
    await site.lead(holder)
    const other = site.servers.find((one) => one !== holder)!
    let ended: Promise<unknown> | undefined
    const result = await site.underLoad(true, async () => {
      await begin!(holder, other)
      ended = pause(faultMs).then(() => end!(holder, other))
      await pause(faultMs / 2)
    })
    await ended
    expectServed(name, result)
  }

  for (const name of ['stop', 'maintenance', 'silent-machine', 'kill-server']) {
    it(`serves every client after the fault ${name} of the holder and leader`, async () => {
      const result = await runFault(site, name)
      expectServed(name, result)
      if (addressFaults[name]!.isPlanned) expect(result.failures).to.eql([])
    })
  }

  it('serves them without the other server, and says what exists only on one', () =>
    during(
      'silent standby',
      (_, other) => site.network.plug(other.machine, 'out'),
      async (holder, other) => {
        const status = await holder.cli('status')
        await site.network.plug(other.machine, 'in')
        expect(status).to.match(new RegExp(`machine ${holder.machine.name} writes alone since .* exist only`, 's'))
      },
    ))

  it('serves them without the witness', () =>
    during(
      'silent witness',
      () => site.network.plug(witness.machine, 'out'),
      () => site.network.plug(witness.machine, 'in'),
    ))

  for (const link of ['the servers', 'the leader and the witness']) {
    it(`serves them without the link between ${link}`, () => {
      const cut = (state: 'on' | 'off') => (holder: Server, other: Server) =>
        site.network.isolate([holder.machine, (link === 'the servers' ? other : witness).machine], state)
      return during(`no link between ${link}`, cut('on'), cut('off'))
    })
  }

  it('has given both servers one linearizable history, and ends protected', async () => {
    await site.untilSettled()
    history.child.send('stop')
    const [{ faults, writes }] = (await once(history.child, 'message')) as [HistoryResult]
    expect(faults).to.eql([])
    expect(Math.min(...writes)).to.be.above(20)
    await until('a machine may fail', async () => (await site.first.status()).tolerance?.machines === 1)
  })
})
