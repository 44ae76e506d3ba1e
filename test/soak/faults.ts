/** The faults of a soak. Each function returns when its cause is removed. The caller waits for the cluster to recover. */

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Prng } from '../../src/base/prng.ts'
import { flipPieces } from '../../src/main/drill/damage.ts'
import type { Fsck } from '../../src/sdk/api/maintenance-types.ts'
import { isFiring } from './checks/alerts.ts'
import type { S3Load } from './load/s3-load.ts'
import { volumeName } from './load/volume.ts'
import type { VolumeLoad } from './load/volume-load.ts'
import type { Sampler } from './sampler.ts'
import { eventually, killAll, send, type Process, type Server, type Service, type Sites, waitMaxMs } from './sites.ts'

export interface Target {
  readonly sites: Sites
  readonly s3: S3Load
  readonly volume: VolumeLoad
  readonly sampler: Sampler
  readonly victim: Server
  readonly random: Prng
  /** Waits for as long as a fault lasts. */
  hold(): Promise<void>
}

interface Fault {
  /** It ends processes of its victim. One machine is spared these, so that a leak has time to show. */
  readonly isFatal?: true
  inject(target: Target): Promise<void>
}

/** With this exit code, a server asks its unit for a restart. */
const restartCode = 75

function kill({ sampler }: Target, processes: readonly Process[]): void {
  sampler.expectEnd(processes)
  killAll(processes)
}

/** The machine's supervisor restarts the process. */
function killOne(name: string): Fault {
  const inject = async (target: Target): Promise<void> => {
    const running = (): Process[] => target.victim.processes.filter(({ command }) => command === name)
    await eventually(`${name} runs`, target.sites.signal, () => {
      if (running().length === 0) throw new Error('it has not returned after an earlier fault')
    })
    const killed = running()
    kill(target, killed)
    await eventually(`${name} is restarted`, target.sites.signal, () => {
      if (!running().some(({ pid }) => pid !== killed[0]?.pid)) throw new Error('it does not run')
    })
  }
  return { isFatal: true, inject }
}

async function unplugged({ sites }: Target, { machine }: Service, during: () => Promise<void>): Promise<void> {
  await sites.network.plug(machine, 'out')
  await during()
  await sites.network.plug(machine, 'in')
}

async function pause(target: Target, processes: readonly Process[]): Promise<void> {
  send(processes, 'SIGSTOP')
  await target.hold()
  send(processes, 'SIGCONT')
}

export const faults = {
  'kill-meta': killOne('meta'),
  'kill-storage': killOne('storage'),
  'kill-gateway': killOne('s3'),
  'kill-replicator': killOne('replicator'),
  'kill-archiver': killOne('archiver'),
  'kill-nbd': {
    async inject(target) {
      const { sites, volume } = target
      volume.crashed()
      kill(target, sites.nbd.processes)
      await sites.nbd.ended()
      await sites.startNbd(['--take-over', volumeName])
    },
  },
  /** The machine sends no reset, as after a power failure. Its page cache survives. */
  'kill-machine': {
    isFatal: true,
    async inject(target) {
      await unplugged(target, target.victim, () => {
        kill(target, target.victim.processes)
        return target.hold()
      })
      await target.victim.start(target.sites.signal)
    },
  },
  'restart-machine': {
    isFatal: true,
    async inject({ sites, sampler, victim }) {
      sampler.expectEnd(victim.processes)
      send(victim.processes.slice(0, 1), 'SIGTERM')
      const code = await victim.ended()
      if (code !== 0) throw new Error(`the server stopped with exit code ${code}`)
      await victim.start(sites.signal)
    },
  },
  roll: {
    async inject({ sites, sampler }) {
      let restarted = 0
      const restarts = sites.servers.map(async (server) => {
        sampler.expectEnd(server.processes)
        const code = await server.ended()
        if (code !== restartCode) throw new Error(`the server stopped with exit code ${code}`)
        restarted++
        await server.start(sites.signal)
      })
      const roll = async (): Promise<void> => {
        await sites.run('upgrade --roll --restart', '', restarts.length * waitMaxMs)
        if (restarted < restarts.length) throw new Error(`only ${restarted} machines have restarted`)
      }
      await Promise.all([roll(), ...restarts])
    },
  },
  /** A tmpfs cannot fail, so the disk is gone when its node restarts. It is replaced once the alert has arrived. */
  'replace-disk': {
    isFatal: true,
    async inject(target) {
      const { sites, sampler, victim, random } = target
      const [{ name }, path] = [victim.machine, victim.paths[random.below(victim.paths.length)]!]
      const running = (kind: string): Process[] => victim.processes.filter(({ command }) => command === kind)
      await victim.machine.run(`umount --lazy ${path}`)
      // The archiver moves if its files were on that disk.
      sampler.expectEnd(running('archiver'))
      kill(target, running('storage'))
      await eventually('the alert arrives', sites.signal, () => {
        if (!isFiring(sites.chat.messages(), 'DISK_FAILED', name)) throw new Error(sites.chat.messages().at(-1))
      })
      await eventually('the disk has failed', sites.signal, async () => {
        const { codes } = await sites.status()
        if (!codes.some(({ code }) => code === 'DISK_FAILED')) throw new Error(JSON.stringify(codes))
      })
      await victim.mountEmptyDisk(path)
      sampler.expectEnd([...running('storage'), ...running('archiver')])
      await sites.run(`disk replace ${name}:${path}`)
    },
  },
  'silent-machine': { inject: (target) => unplugged(target, target.victim, () => target.hold()) },
  'pause-machine': { inject: (target) => pause(target, target.victim.processes) },
  /** The replicators and archivers of the other machines hang, which leaves their jobs to the victim. */
  'take-over-jobs': {
    inject(target) {
      const others = target.sites.servers.flatMap((server) => (server === target.victim ? [] : server.processes))
      const workers = others.filter(({ command }) => command === 'replicator' || command === 'archiver')
      return pause(target, workers)
    },
  },
  'cut-second-site': { inject: (target) => unplugged(target, target.sites.second, () => target.hold()) },
  'corrupt-blocks': {
    async inject({ sites, s3, victim, random }) {
      const first = random.below(s3.coldSamples.length - 2)
      const { count, atMs } = await flipPieces(victim.disks, s3.coldSamples.slice(first, first + 3))
      if (count === 0) throw new Error('the disk has none of the blocks to corrupt')
      await sites.run(`scrub start --node ${victim.file.storage.find(({ pid }) => pid !== 0)!.id}`)
      await eventually('the corruption is found and repaired', sites.signal, async () => {
        const found = (await sites.status()).corruptions.filter(({ foundMs }) => foundMs >= atMs)
        if (found.length === 0 || found.some(({ repaired }) => !repaired)) throw new Error(JSON.stringify(found))
        const report = await sites.report<Fsck>(`fsck --deep --timeout ${waitMaxMs}ms`)
        if (report.badCopies.length > 0) throw new Error(JSON.stringify(report))
      })
    },
  },
  /** Another program takes every free byte, also the node's reserve. The server moves or stops an archiver that has no room. */
  'fill-disk': {
    isFatal: true,
    async inject(target) {
      const { machine, paths, disks } = target.victim
      const archivers = (): Process[] => target.victim.processes.filter(({ command }) => command === 'archiver')
      target.sampler.expectEnd(archivers())
      for (const path of paths) {
        const output = await machine.run(`LC_ALL=C cat /dev/zero 2>&1 >${path}/filler || true`)
        if (!output.includes('No space left')) throw new Error(`the disk was not filled: ${output}`)
      }
      // One that has moved may have to move again.
      const watch = setInterval(() => target.sampler.expectEnd(archivers()), 1000)
      await target.hold().finally(() => clearInterval(watch))
      for (const disk of disks) rmSync(join(disk, 'filler'))
    },
  },
} as const satisfies Record<string, Fault>

export type FaultKind = keyof typeof faults
export const faultKinds = Object.keys(faults) as FaultKind[]

/** These spare no process of their kind. They come once and at the start, so that a leak has time to show. */
export const openingFaults: readonly FaultKind[] = ['roll', 'kill-nbd']
/** These fill the buffers of repair, decoding and catching up, which must happen in the warm-up. */
const warmingFaults: readonly FaultKind[] = ['replace-disk', 'silent-machine', 'take-over-jobs', 'cut-second-site']

/** After those, each of `kinds` comes once in a random order, again and again. */
export function* faultOrder(kinds: readonly FaultKind[], random: Prng): Generator<FaultKind, void> {
  yield* [...openingFaults, ...warmingFaults].filter((kind) => kinds.includes(kind))
  const repeated = kinds.filter((kind) => !openingFaults.includes(kind))
  while (repeated.length > 0) {
    for (const left = [...repeated]; left.length > 0;) yield* left.splice(random.below(left.length), 1)
  }
}

/** The meta leader's machine is the victim more often than the others. */
export function victimOf(kind: FaultKind, sites: Sites, leader: string, spared: Server, random: Prng): Server {
  // Its processes are judged over the whole run. A standby would fill its buffers only at its first job.
  if (kind === 'take-over-jobs') return spared
  const { isFatal }: Fault = faults[kind]
  const allowed = sites.servers.filter((server) => !isFatal || server !== spared)
  const weighted = [...allowed, ...allowed.filter(({ address }) => leader.startsWith(`${address}:`))]
  return weighted[random.below(weighted.length)]!
}
