/** Samples the memory and file descriptors of every process, and the use of every disk. */

import { readdirSync, readFileSync, readlinkSync, statfsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { allocatedBytes } from '../../bench/lib/usage.ts'
import { memoryCeilings } from './checks/ceilings.ts'
import { isHealthyUnderLoad } from './checks/health.ts'
import { countDescriptors, type Resource, type Series } from './checks/resources.ts'
import { diskMiB, diskPaths, type Process, type Sites } from './sites.ts'

const MiB = 2 ** 20

type Report = [resident: number, heap: number, live: number, pooled: number]

interface Usage {
  /** Only the resident memory until the first report of heap-probe-program.ts. */
  readonly memory: [Resource, number][]
  readonly descriptors: number
}

function openFilesOf(pid: number): string[] {
  return readdirSync(`/proc/${pid}/fd`).flatMap((fd) => {
    try {
      return [readlinkSync(`/proc/${pid}/fd/${fd}`)]
    } catch {
      return [] // it was just closed
    }
  })
}

function memoryOf(report: string): Usage['memory'] {
  if (report === '') return []
  const [resident, heap, live, pooled] = report.split(',').map((bytes) => Number(bytes) / MiB) as Report
  const unused = Math.max(0, heap - live)
  return [
    ['memory MiB', resident - unused - pooled],
    ['live heap MiB', live],
    ['unused heap MiB', unused],
    ['pooled heap MiB', pooled],
  ]
}

/** Undefined if the process has just started or ended. */
function usageOf(pid: number): Usage | undefined {
  try {
    const status = readFileSync(`/proc/${pid}/status`, 'utf8')
    const ownPid = /^NSpid:.*\b(\d+)$/m.exec(status)
    const residentKiB = /^VmRSS:\s*(\d+)/m.exec(status)
    if (ownPid === null || residentKiB === null) return undefined
    return {
      memory: [
        ['resident MiB', Number(residentKiB[1]) / 1024],
        ...memoryOf(readFileSync(`/proc/${pid}/root/run/heap-${ownPid[1]}`, 'utf8')),
      ],
      descriptors: countDescriptors(openFilesOf(pid)),
    }
  } catch {
    return undefined
  }
}

export class Sampler {
  /** The processes that ended although no fault ended them. */
  readonly crashes: string[] = []
  readonly #sites: Sites
  readonly #series = new Map<string, Series>()
  readonly #mayEnd = new Set<number>()
  #running = new Map<number, string>()

  constructor(sites: Sites) {
    this.#sites = sites
  }

  get series(): Series[] {
    return [...this.#series.values()]
  }

  expectEnd(processes: readonly Process[]): void {
    for (const { pid } of processes) this.#mayEnd.add(pid)
  }

  async sample(): Promise<void> {
    const { servers, second } = this.#sites
    const status = await this.#sites.status().catch(() => undefined)
    const leader = status?.meta.find(({ role }) => role === 'leader')?.address
    this.#sampleProcesses(servers.find(({ address }) => leader?.startsWith(`${address}:`))?.machine.name)
    for (const { machine, disks, dir } of [...servers, second]) {
      const used = disks.map((disk) => statfsSync(disk)).map(({ blocks, bfree, bsize }) => (blocks - bfree) * bsize)
      this.#add('disk MiB', machine.name, used.reduce((sum, bytes) => sum + bytes) / used.length / MiB)
      const logBytes = allocatedBytes(join(dir, 'meta/raft-segments'))
      this.#add('Raft log MiB', machine.name, logBytes / MiB)
      this.#add('metadata MiB', machine.name, (allocatedBytes(join(dir, 'meta')) - logBytes) / MiB)
    }
    // The disks fill with deleted data whatever happens, so their use alone would not show space that never returns.
    const space = status && isHealthyUnderLoad(status) && status.space
    if (!space) return
    this.#add(
      'occupied MiB',
      'the cluster',
      servers.length * diskPaths.length * diskMiB - (space.freeBytes + space.reclaimableBytes) / MiB,
    )
  }

  #sampleProcesses(leaderMachine: string | undefined): void {
    const { servers, second, nbd } = this.#sites
    const running = new Map<number, string>()
    for (const { machine, processes } of [...servers, second, nbd]) {
      for (const { pid, command } of processes) {
        const usage = usageOf(pid)
        if (usage === undefined) continue
        const life = `${machine.name}, pid ${pid}`
        running.set(pid, `${command} (${life})`)
        for (const [resource, value] of usage.memory) this.#add(resource, command, value, life)
        if (usage.memory[0]![1] > memoryCeilings[command]!) this.#saveMappings(command, pid)
        // A leader keeps its memory when it steps down, but not its connections.
        const role = command === 'meta' && machine.name === leaderMachine ? 'leader' : undefined
        this.#add('file descriptors', command, usage.descriptors, life, role)
      }
    }
    for (const [pid, name] of this.#running) {
      if (running.has(pid) || this.#mayEnd.delete(pid)) continue
      this.crashes.push(`${name} ended by itself before ${new Date().toISOString()}`)
    }
    this.#running = running
  }

  /** A peak may not recur, and the mappings tell V8's heap from the allocator and from files. */
  #saveMappings(command: string, pid: number): void {
    try {
      writeFileSync(join(this.#sites.root, `${command}-${pid}.smaps`), readFileSync(`/proc/${pid}/smaps`))
    } catch {
      // it has just ended
    }
  }

  #add(resource: Resource, subject: string, value: number, life?: string, role?: string): void {
    const key = [resource, subject, life].join()
    const series = this.#series.get(key) ?? { resource, subject, ...(life && { life }), samples: [] }
    const rounded = Math.round(10 * value) / 10
    series.samples.push(role === undefined ? [Date.now(), rounded] : [Date.now(), rounded, role])
    this.#series.set(key, series)
  }
}
