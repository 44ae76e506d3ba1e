/**
 * Injects seeded faults: crashes, power loss, pauses, partitions, resets, clock skew and drift, and disk faults.
 *
 * The store must survive every fault: each chunk keeps an intact replica, and a majority of meta nodes keep their logs
 * (disk-faults.ts). The seed also selects the kinds and rate of faults, because enabling all at once hides bugs that
 * one alone would expose.
 */

import type { World } from '../world/clock.ts'
import type { Victim } from './context.ts'
import {
  type DiskFaultKind,
  diskFaultKinds,
  type DiskFaultOptions,
  DiskFaults,
  type ScheduleHeal,
} from './disk-faults.ts'
import type { MetaHost } from './meta-host.ts'
import { nodeModeKind, type OperatorKind, operatorKinds } from './operator.ts'
import type { Seeded } from '../world/seed.ts'
import type { SimNet } from '../world/net.ts'

export interface NemesisOptions extends DiskFaultOptions {
  readonly world: World
  readonly net: SimNet
  readonly clients: readonly Victim[]
  /** The faults to choose from. If undefined, the seed selects a subset. */
  readonly kinds: readonly FaultKind[] | undefined
  /** Faults that are added to the seed's subset. */
  readonly addedKinds: readonly FaultKind[]
  /** The mean time between faults. By default the seed selects it. */
  readonly meanMs?: number
  readonly sites?: { strike(kind: SiteFaultKind, later: ScheduleHeal): void }
  /** The current metadata leader, if one is known. */
  readonly leader: () => string | undefined
  /** Starts an operator action. It is not a fault, but it runs concurrently with faults. */
  readonly operate: (kind: OperatorKind) => void
}

const processFaultKinds = [
  'crash-meta',
  'crash-leader',
  'crash-storage',
  'crash-client',
  'power-loss',
  'restart-all',
  'pause',
  'isolate',
  'split',
  'lonely-leader',
  'one-way',
  'reset',
  'clock',
] as const
type ProcessFaultKind = (typeof processFaultKinds)[number]
/** Only in runs with erasure coding. */
export const stripeFaultKinds = ['lose-members', 'outage', 'policy'] as const
type StripeFaultKind = (typeof stripeFaultKinds)[number]
/** Only in runs of two sites. Runs under space pressure have the first too. */
export const siteFaultKinds = ['wrong-clock', 'stop-machine', 'lose-machine', 'cut-sites'] as const
export type SiteFaultKind = (typeof siteFaultKinds)[number]
/** Added to runs with volumes. */
const fillStorageKind = 'fill-storage'
/** Only on request, because it needs a long run. */
const hangDiskKind = 'hang-disk'
export type FaultKind =
  | typeof hangDiskKind
  | typeof fillStorageKind
  | ProcessFaultKind
  | DiskFaultKind
  | OperatorKind
  | StripeFaultKind
  | SiteFaultKind
const drawnKinds: readonly FaultKind[] = [...processFaultKinds, ...diskFaultKinds, ...operatorKinds]
export const faultKinds: readonly FaultKind[] = [...drawnKinds, nodeModeKind, fillStorageKind, hangDiskKind]

function isDiskFault(kind: FaultKind): kind is DiskFaultKind {
  return (diskFaultKinds as readonly FaultKind[]).includes(kind)
}

function isOperatorWork(kind: FaultKind): kind is OperatorKind {
  return kind === nodeModeKind || (operatorKinds as readonly FaultKind[]).includes(kind)
}

function isStripeFault(kind: FaultKind): kind is StripeFaultKind {
  return (stripeFaultKinds as readonly FaultKind[]).includes(kind)
}

function isSiteFault(kind: FaultKind): kind is SiteFaultKind {
  return (siteFaultKinds as readonly FaultKind[]).includes(kind)
}

/** Every run with stripes loses members. */
function drawStripeKinds(random: Seeded): FaultKind[] {
  const optional = ['outage', 'policy', nodeModeKind] as const
  return ['lose-members', ...optional.filter(() => random.chance(0.4))]
}

export class Nemesis {
  readonly #options: NemesisOptions
  readonly #kinds: readonly FaultKind[]
  readonly #meanMs: number
  readonly #disks: DiskFaults
  #active = false

  constructor(options: NemesisOptions) {
    this.#options = options
    const { random } = options
    const drawn = random.shuffle(drawnKinds).slice(0, 1 + random.below(10))
    const aimed = options.stripes === undefined ? [] : drawStripeKinds(random)
    this.#kinds = options.kinds ?? [...new Set([...drawn, ...options.addedKinds, ...aimed])]
    this.#meanMs = options.meanMs ?? random.between(200, 1500)
    this.#disks = new DiskFaults(options, (lowMs, highMs, heal) => this.#later(lowMs, highMs, heal))
  }

  /** All processes; meta nodes come and go. */
  get #victims(): readonly Victim[] {
    const { metas, storages, clients } = this.#options
    return [...metas, ...storages, ...clients]
  }

  get kinds(): readonly FaultKind[] {
    return this.#kinds
  }

  get plan(): string {
    return `${this.#kinds.join(',')} every ${Math.round(this.#meanMs)} ms`
  }

  start(): void {
    this.#active = true
    this.#next()
  }

  /** Stops injecting faults and heals all processes, links, clocks and disks. */
  stop(): void {
    this.#active = false
    const { net, world } = this.#options
    net.heal()
    this.#disks.stop()
    for (const victim of this.#victims) {
      victim.host.wallOffsetMs = 0
      victim.host.setRate(world.nowMs, 1)
      this.#startAgain(victim)
      if (victim.host.paused) world.resume(victim.host)
    }
  }

  #next(): void {
    const delayMs = -Math.log(1 - this.#options.random.unit()) * this.#meanMs
    this.#options.world.after(delayMs, 'nemesis', undefined, () => {
      if (!this.#active) return
      const { random, stripes } = this.#options
      const isAimed = stripes !== undefined && this.#kinds.includes('lose-members') && random.chance(0.2)
      this.#inject(isAimed ? 'lose-members' : random.pick(this.#kinds))
      this.#next()
    })
  }

  /** Sometimes adds a fault within the next moments. Steps that take milliseconds would otherwise rarely meet one. */
  provoke(): void {
    const { random } = this.#options
    if (this.#active && random.chance(0.06)) this.#later(0, 120, () => this.#inject(random.pick(this.#kinds)))
  }

  #inject(kind: FaultKind): void {
    this.#options.world.note('nemesis', kind)
    if (isDiskFault(kind)) this.#disks.strike(kind)
    else if (kind === fillStorageKind) this.#disks.fillStorage()
    else if (kind === hangDiskKind) this.#disks.hang()
    else if (isOperatorWork(kind)) this.#options.operate(kind)
    else if (isStripeFault(kind)) this.#strikeStripes(kind)
    else if (isSiteFault(kind)) this.#options.sites?.strike(kind, (...heal) => this.#later(...heal))
    else this.#strike(kind)
  }

  #strikeStripes(kind: StripeFaultKind): void {
    const { random, storages, stripes } = this.#options
    if (stripes === undefined) return
    if (kind === 'policy') return stripes.changePolicy()
    if (kind === 'lose-members') return this.#disks.loseMembers(stripes)
    // Long enough for repair to rebuild the members elsewhere, so that the nodes return with surplus copies.
    for (const victim of random.shuffle(storages).slice(0, 1 + random.below(stripes.parityCount))) {
      if (!victim.host.alive) continue
      victim.crash()
      this.#later(2500, 6000, () => this.#startAgain(victim))
    }
  }

  #later(lowMs: number, highMs: number, heal: () => void): void {
    this.#options.world.after(this.#options.random.between(lowMs, highMs), 'mend', undefined, () => {
      if (this.#active) heal()
    })
  }

  #startAgain(victim: Victim): void {
    if (!victim.host.alive && !victim.gone) victim.start()
  }

  #crash(victim: Victim | undefined): void {
    if (victim === undefined || !victim.host.alive) return
    victim.crash()
    this.#later(50, 3000, () => this.#startAgain(victim))
  }

  #leader(): MetaHost | undefined {
    const leader = this.#options.leader()
    return this.#options.metas.find((victim) => victim.host.id === leader)
  }

  #strike(kind: ProcessFaultKind): void {
    const { random, net, metas, storages, clients } = this.#options
    const victims = this.#victims
    const servers: readonly Victim[] = [...metas, ...storages]
    const one = random.pick(servers)
    switch (kind) {
      case 'crash-meta':
        return this.#crash(random.pick(metas))
      case 'crash-leader':
        return this.#crash(this.#leader())
      case 'crash-storage':
        return this.#crash(random.pick(storages))
      case 'crash-client':
        return this.#crash(random.pick(clients))
      case 'power-loss':
        for (const victim of random.chance(0.5) ? metas : servers) this.#crash(victim)
        return
      case 'restart-all':
        return this.#restartAll(servers)
      case 'pause':
        return this.#pause(one)
      case 'isolate':
        for (const other of victims) this.#cutBoth(one, other)
        return this.#later(100, 4000, () => net.heal())
      case 'split':
        return this.#split()
      case 'lonely-leader':
        return this.#isolateLeader(this.#leader())
      case 'one-way':
        for (const other of random.chance(0.5) ? victims : [random.pick(victims)]) net.cut(one.host, other.host)
        return this.#later(100, 4000, () => net.heal())
      case 'reset':
        return net.reset(one.host, random.pick(victims).host)
      case 'clock':
        one.host.wallOffsetMs += random.between(-20_000, 20_000)
    }
  }

  /** Restarts the nodes in quick succession, like a hurried rolling upgrade. */
  #restartAll(servers: readonly Victim[]): void {
    const { random, world } = this.#options
    let atMs = 0
    for (const victim of random.shuffle(servers)) {
      world.after(atMs, 'restart', undefined, () => {
        if (!this.#active || !victim.host.alive) return
        victim.crash()
        this.#later(10, 300, () => this.#startAgain(victim))
      })
      atMs += random.between(10, 400)
    }
  }

  #pause(victim: Victim): void {
    if (!victim.host.alive || victim.host.paused) return
    victim.host.paused = true
    this.#later(50, 3000, () => {
      if (victim.host.paused) this.#options.world.resume(victim.host)
    })
  }

  #cutBoth(a: Victim, b: Victim): void {
    this.#options.net.cut(a.host, b.host)
    this.#options.net.cut(b.host, a.host)
  }

  #split(): void {
    const { random, net } = this.#options
    const mixed = random.shuffle(this.#victims)
    const left = mixed.slice(0, 1 + random.below(mixed.length - 1))
    const right = mixed.slice(left.length)
    for (const a of left) for (const b of right) this.#cutBoth(a, b)
    this.#later(100, 4000, () => net.heal())
  }

  /** Isolates the leader from its peers but not its clients, and slows its clock so that its lease seems valid. */
  #isolateLeader(leader: Victim | undefined): void {
    if (leader === undefined) return
    const { net, random, world, metas } = this.#options
    for (const other of metas) if (other !== leader) this.#cutBoth(leader, other)
    leader.host.setRate(world.nowMs, random.between(0.02, 0.2))
    this.#later(1000, 4000, () => {
      leader.host.setRate(world.nowMs, 1)
      net.heal()
    })
  }
}
