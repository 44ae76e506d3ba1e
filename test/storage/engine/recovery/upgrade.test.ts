/** A disk gets format 2, and its extents their new names, when the cluster reaches version 5. */

import { mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { openExtentFiles } from '../../../../src/drivers/fs/extents.ts'
import { StoreError } from '../../../../src/model/errors.ts'
import { openDisk } from '../../../../src/storage/engine/open.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { realDeps } from '../../../support/disk/real-engine.ts'
import { content, get, put } from '../../../support/disk/world.ts'
import { corruptionDirectory, realOptions } from '../../../support/metadata/corruption.ts'
import { until } from '../../../support/processes.ts'

describe('the names of extents', () => {
  const cluster = 'a'.repeat(32)
  let directory: string
  let disk: DiskEngine
  let isFull: boolean
  const extents = (): string[] => readdirSync(directory).filter((name) => name.startsWith('extent-'))
  const endings = (): string => [...new Set(extents().map((name) => name.slice(-3)))].join()
  const format = (): string | undefined => /"format":(\d)/.exec(readFileSync(join(directory, 'identity'), 'utf8'))?.[1]

  async function open(): Promise<void> {
    const deps = await realDeps(directory)
    const write: typeof deps.files.write = (name, bytes) =>
      isFull ? Promise.reject(new StoreError('NO_SPACE', 'full')) : deps.files.write(name, bytes)
    disk = await openDisk({ ...deps, files: { ...deps.files, write } }, { ...realOptions(directory), probeMs: 50 })
  }

  /** Puts four chunks, and reads all so far. */
  async function use(from: number): Promise<void> {
    for (let id = from; id < from + 4; id++) await put(disk, id, content(id, 70_000))
    for (let id = 1; id < from + 4; id++) expect(Buffer.compare(await get(disk, id), content(id, 70_000))).to.equal(0)
  }

  beforeEach(async () => {
    directory = mkdtempSync(join(corruptionDirectory, 'holdfast-names-'))
    isFull = false
    await open()
    await disk.adopt(cluster, 's1', 1, 4)
    await use(1)
  })

  afterEach(async () => {
    await disk.close()
    rmSync(directory, { recursive: true })
  })

  it('change at version 5 and not before, while the disk is in use', async () => {
    expect([format(), endings()]).to.eql(['1', 'log'])
    disk.configure?.({ clusterVersion: 5, metaReserveBytes: 0 })
    await use(5)
    await until('all are renamed', () => endings() === 'dat')
    expect([format(), disk.status().state]).to.eql(['2', 'ok'])
  })

  it('stay until the identity keeps older releases out', async () => {
    isFull = true
    await disk.adopt(cluster, 's1', 1, 5)
    await use(5)
    expect([format(), endings()]).to.eql(['1', 'log'])
    isFull = false
    await until('all are renamed', () => endings() === 'dat')
  })

  it('are completed by the next start if a crash stopped the renaming', async () => {
    await disk.adopt(cluster, 's1', 1, 5)
    await disk.close()
    const path = join(directory, extents()[1]!)
    renameSync(path, path.replace(/dat$/, 'log'))
    await open()
    expect([endings(), disk.rebuilt]).to.eql(['dat', false])
    await use(5)
  })

  it('never let a file seem missing while they change', async () => {
    const many = join(directory, 'many')
    const files = await openExtentFiles(many)
    const numbers = Array.from({ length: 50 }, (_, i) => 100 + i)
    for (const number of numbers) writeFileSync(join(many, `extent-0000000${number}.log`), 'x')
    expect(await files.upgradeNames!(10)).to.equal(false)
    const renaming = files.upgradeNames!()
    while (readdirSync(many).some((name) => name.endsWith('.log')))
      expect(await Promise.all(numbers.map((number) => files.sizeOf(number)))).not.to.include(undefined)
    expect([await renaming, await files.list()]).to.eql([true, numbers])
  })
})
