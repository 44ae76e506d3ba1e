/**
 * The faults of whole machines. A site has at most one wrong clock at a time, and loses at most one machine permanently.
 * The loss takes no account of where the replicas are: surviving it is the cluster's job.
 */

import { skewMaxMs } from '../../core/time/agreement.ts'
import type { Victim } from '../cluster/context.ts'
import type { ScheduleHeal } from '../cluster/disk-faults.ts'
import type { SiteFaultKind } from '../cluster/nemesis.ts'
import type { Seeded } from '../world/seed.ts'
import type { Ledger } from './oracle/ledger.ts'
import type { Machine, Site } from './site.ts'

const hourMs = 3_600_000
const yearMs = 365 * 24 * hourMs
/** An error is between half of one of these and all of it. */
const clockErrorsMs = [2000, 20_000, hourMs / 3, 20 * hourMs, yearMs, yearMs, 20 * yearMs]
/** After a restart, a cluster cannot tell a smaller error from the time that it was down (docs/RULES.md, rule 26). */
const undetectedMaxMs = 300_000

function processesOf({ metas, storages, clients }: Machine): Victim[] {
  return [...metas, ...storages, ...clients]
}

export class MachineFaults {
  readonly #site: Site
  readonly #peer: Site
  readonly #ledger: Ledger
  readonly #random: Seeded
  #hasWrongClock = false
  #hasLostMachine = false

  constructor(site: Site, peer: Site, ledger: Ledger) {
    this.#site = site
    this.#peer = peer
    this.#ledger = ledger
    this.#random = site.random.fork('machines')
  }

  strike(kind: SiteFaultKind, later: ScheduleHeal): void {
    if (kind === 'wrong-clock') this.#setWrongClock(later)
    else if (kind === 'stop-machine') this.#stop(this.#random.pick(this.#site.machines), later)
    else if (kind === 'lose-machine') this.#lose(later)
    else this.#cutSites(later)
  }

  #stop(machine: Machine, later: ScheduleHeal, forMaxMs = 4000): void {
    this.#site.world.note('nemesis', `${machine.name} stops`)
    this.#ledger.count('machines stopped')
    for (const victim of processesOf(machine)) if (victim.host.alive) victim.crash()
    later(100, forMaxMs, () => {
      for (const victim of processesOf(machine)) if (!victim.host.alive && !victim.gone) victim.start()
    })
  }

  /** Prefers the leader's machine. Often that machine restarts with the wrong clock, or another one stops. */
  #setWrongClock(later: ScheduleHeal): void {
    if (this.#hasWrongClock) return
    const random = this.#random
    const { machines, leader, world } = this.#site
    const leading = machines.find(({ metas }) => metas.some((meta) => meta === leader))
    const machine = leading !== undefined && random.chance(0.7) ? leading : random.pick(machines)
    const errorMs = Math.round(random.pick(clockErrorsMs) * random.between(0.5, 1))
    const setOffset = (offsetMs: number): void => {
      world.note('nemesis', `the clock of ${machine.name} is off by ${offsetMs} ms`)
      this.#hasWrongClock = offsetMs !== 0
      for (const { host } of processesOf(machine)) host.wallOffsetMs = offsetMs
    }
    if (errorMs <= undetectedMaxMs) this.#ledger.toleranceMs = Math.max(this.#ledger.toleranceMs, errorMs)
    this.#ledger.dateLagMaxMs[this.#site.name] = skewMaxMs
    this.#ledger.count('wrong clocks')
    setOffset(random.chance(0.7) ? errorMs : -errorMs)
    later(1000, 6000, () => setOffset(0))
    if (random.chance(0.3)) this.#stop(machine, later, 500)
    if (random.chance(0.4)) this.#stop(random.pick(machines), later)
  }

  /** Without a majority, or without a witness's full member (docs/RULES.md, rule 8), a site may need `meta recover`. */
  #metadataSurvives({ metas }: Machine): boolean {
    const { plan, metas: all } = this.#site
    return plan.hasWitness ? metas.every((meta) => meta === all.at(-1)) : 2 * metas.length < all.length
  }

  /** The machine's meta nodes never return. Its storage nodes may return with empty disks, and its clients restart. */
  #lose(later: ScheduleHeal): void {
    const candidates = this.#site.machines.filter((machine) => this.#metadataSurvives(machine))
    if (this.#hasLostMachine || candidates.length === 0) return
    this.#hasLostMachine = true
    const machine = this.#random.pick(candidates)
    const isReplaced = this.#random.chance(0.5)
    this.#stop(machine, later)
    this.#site.world.note('nemesis', `${machine.name} loses its disks${isReplaced ? '' : ' and never returns'}`)
    this.#ledger.count('machines lost')
    for (const meta of machine.metas) meta.gone = true
    for (const storage of machine.storages) {
      storage.gone = !isReplaced
      for (const disk of storage.disks) disk.replace()
    }
  }

  #cutSites(later: ScheduleHeal): void {
    const { net, machines } = this.#site
    for (const { host: here } of machines.flatMap(processesOf)) {
      for (const { host: there } of this.#peer.machines.flatMap(processesOf)) {
        net.cut(here, there)
        net.cut(there, here)
      }
    }
    later(300, 4000, () => net.heal())
  }
}
