/** How many processes a server chooses, and which limits it finds. */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect } from 'chai'
import { freeResources, usableResources } from '../../../src/drivers/system/resources.ts'
import { chooseCounts } from '../../../src/server/start/process-counts.ts'

const GiB = 2 ** 30

describe('the processes of a server', () => {
  function counts(cores: number, gibibytes: number, disks: number): number[] {
    const { gateway, storage } = chooseCounts({ cores, memoryBytes: gibibytes * GiB, disks })
    return [gateway.count, storage.count]
  }

  function within<T>(cgroup: string, files: Record<string, string | number>, look: (root: string) => T): T {
    const root = mkdtempSync(join(tmpdir(), 'holdfast-cgroup-'))
    const write = (path: string, text: string | number): void => {
      mkdirSync(dirname(join(root, path)), { recursive: true })
      writeFileSync(join(root, path), `${text}\n`)
    }
    write('proc/self/cgroup', cgroup)
    for (const [path, text] of Object.entries(files)) write(`sys/fs/cgroup/${path}`, text)
    const found = look(root)
    rmSync(root, { recursive: true })
    return found
  }

  /** The cores and GiB on a host with 16 and 64. */
  function limits(cgroup: string, files: Record<string, string | number>): number[] {
    const host = { cores: 16, memoryBytes: 64 * GiB }
    const { cores, memoryBytes } = within(cgroup, files, (root) => usableResources(root, host))
    return [cores, memoryBytes / GiB]
  }

  it('are one of each kind on two cores, and grow with cores, memory and disks', () => {
    expect(counts(1, 0.2, 0)).to.eql([1, 1])
    expect(counts(2, 64, 12)).to.eql([1, 1])
    expect(counts(16, 15.6, 12)).to.eql([8, 4])
    expect(counts(16, 64, 2)).to.eql([8, 2])
    expect(counts(16, 4, 12)).to.eql([2, 1])
    expect(counts(8, 64, 4)).to.eql([4, 2])
    expect(counts(8, 64, 6)).to.eql([4, 3])
    expect(counts(256, 512, 60)).to.eql([16, 8])
  })

  it('come with the limit that decided', () => {
    const { gateway, storage } = chooseCounts({ cores: 16, memoryBytes: 8 * GiB, disks: 1 })
    expect(gateway.reason).to.equal('one for every 2 GiB of memory, and this server may use 8')
    expect(storage.reason).to.equal('one for each disk')
  })

  it('respect the lowest limit of cgroup v2, also that of a parent', () => {
    const unlimited = { 'a/b/cpu.max': 'max 100000', 'a/b/memory.max': 'max' }
    expect(limits('0::/a/b', unlimited)).to.eql([16, 64])
    expect(limits('0::/a/b', { ...unlimited, 'a/cpu.max': '450000 100000', 'a/b/memory.high': GiB })).to.eql([4, 1])
    expect(limits('0::/', { 'cpu.max': '50000 100000', 'memory.max': 2 * GiB })).to.eql([1, 2])
  })

  it('find the pids and the memory that the tightest cgroup leaves, and count the page cache as free', () => {
    const own = { 'a/b/pids.max': 'max', 'a/b/pids.current': 40, 'a/b/memory.max': 'max', 'a/b/memory.stat': 'anon 7' }
    expect(within('0::/a/b', own, freeResources)).to.eql({ pids: Infinity, memoryBytes: Infinity })
    const stat = 'anon 300\nfile 650\nshmem 50\nanon_thp 200'
    const parent = { 'a/pids.max': 100, 'a/pids.current': 70, 'a/memory.max': 1000, 'a/memory.stat': stat }
    expect(within('0::/a/b', { ...own, ...parent }, freeResources)).to.eql({ pids: 30, memoryBytes: 650 })
    const pids = { 'pids/pids.max': 100, 'pids/pids.current': 45 }
    const memory = { 'memory/memory.limit_in_bytes': 1000, 'memory/memory.stat': 'total_cache 600\ntotal_rss 400' }
    const cgroup = '8:pids:/docker/1\n2:memory:/docker/1'
    expect(within(cgroup, { ...pids, ...memory }, freeResources)).to.eql({ pids: 55, memoryBytes: 600 })
  })

  it('respect cgroup v1 in a container that sees only its own cgroup', () => {
    const cgroup = '4:cpuset:/x\n3:cpu,cpuacct:/docker/1\n2:memory:/docker/1'
    const files = { 'cpu/cpu.cfs_period_us': 100_000, 'memory/memory.limit_in_bytes': 3 * GiB }
    expect(limits(cgroup, { ...files, 'cpu/cpu.cfs_quota_us': 600_000 })).to.eql([6, 3])
    expect(limits(cgroup, { ...files, 'cpu/cpu.cfs_quota_us': -1 })).to.eql([16, 3])
  })
})
