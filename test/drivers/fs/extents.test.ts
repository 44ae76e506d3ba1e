/** Extent files on a real filesystem: cases that the tests of the disk engine do not cover. */

import { execFile } from 'node:child_process'
import promises, {
  constants,
  copyFile,
  mkdtemp,
  readdir,
  readFile,
  readlink,
  rename,
  rm,
  statfs,
  utimes,
  writeFile,
} from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect } from 'chai'
import { extentPathOf } from '../../../src/drivers/fs/extent-names.ts'
import { openExtentFiles } from '../../../src/drivers/fs/extents.ts'

/** Renames and removes an extent with no file descriptor left, and prints the remaining extents. */
const withoutDescriptors = `
const { closeSync, openSync } = await import('node:fs')
const { openExtentFiles } = await import(process.argv[1])
const files = await openExtentFiles(process.argv[2])
await (await files.create(1, 65536)).close()
const taken = []
try {
  for (;;) taken.push(openSync('/dev/null', 'r'))
} catch {}
const ends = await Promise.allSettled([files.rename(1, 2), files.remove(1)])
for (const fd of taken) closeSync(fd)
console.log(JSON.stringify([ends.map(({ reason }) => reason?.code), await files.list()]))
`

describe('extent files on a real filesystem', () => {
  it('keep their names when no file descriptor is left to make a change durable', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-extents-'))
    try {
      const driver = new URL('../../../src/drivers/fs/extents.js', import.meta.url).href
      const limited = ['-c', 'ulimit -n 64; exec "$@"', 'sh', process.execPath, '--input-type=module', '-e']
      const { stdout } = await promisify(execFile)('sh', [...limited, withoutDescriptors, driver, directory])
      expect(JSON.parse(stdout)).to.deep.equal([['EMFILE', 'EMFILE'], [1]])
    } finally {
      await rm(directory, { recursive: true })
    }
  })

  it('make synced writes to the open file with O_DSYNC, and close that descriptor too', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-extents-'))
    const syncedDescriptors = async (): Promise<number> => {
      let count = 0
      for (const fd of await readdir('/proc/self/fd')) {
        if (!(await readlink(`/proc/self/fd/${fd}`).catch(() => '')).startsWith(directory)) continue
        const [, flags = ''] = /flags:\s+(\d+)/.exec(await readFile(`/proc/self/fdinfo/${fd}`, 'utf8')) ?? []
        if ((Number.parseInt(flags, 8) & constants.O_DSYNC) !== 0) count++
      }
      return count
    }
    try {
      const files = await openExtentFiles(directory)
      const file = await files.create(1, 65536)
      await files.rename(1, 2)
      const bytes = files.arena(8192).fill(1).fill(2, 4096)
      await file.writeSynced!([bytes.subarray(0, 4096), bytes.subarray(4096)], 4096)
      expect((await readFile(extentPathOf(directory, 2, 'log'))).indexOf(bytes)).to.equal(4096)
      expect(await syncedDescriptors()).to.equal(1)
      await file.close()
      expect(await syncedDescriptors()).to.equal(0)
    } finally {
      await rm(directory, { recursive: true })
    }
  })

  it('exclude files with a number so high that the next extent would have no valid name', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-extents-'))
    try {
      const files = await openExtentFiles(directory)
      await (await files.create(1, 65536)).close()
      await copyFile(extentPathOf(directory, 1, 'log'), join(directory, `extent-${Number.MAX_SAFE_INTEGER}.log`))
      expect(await files.list()).to.deep.equal([1])
    } finally {
      await rm(directory, { recursive: true })
    }
  })

  it('do not count blocks that the filesystem reserves as used', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-extents-'))
    try {
      const files = await openExtentFiles(directory)
      const { free, total } = await files.space()
      const { bsize, blocks, bfree } = await statfs(directory)
      // Other processes write to this filesystem concurrently.
      expect(total - free).to.be.closeTo(bsize * (blocks - bfree), 1024 ** 3)
    } finally {
      await rm(directory, { recursive: true })
    }
  })

  it('detect that their file was replaced or removed', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-extents-'))
    try {
      const files = await openExtentFiles(directory)
      const [replaced, removed] = [await files.create(1, 65536), await files.create(2, 65536)]
      expect(await replaced.hasName?.()).equal(true)
      await rename(extentPathOf(directory, 2, 'log'), extentPathOf(directory, 1, 'log'))
      expect(await replaced.hasName?.()).equal(false)
      expect(await removed.hasName?.()).equal(true)
      // The removal may otherwise get the time of the rename.
      await utimes(directory, 1, 1)
      const stamp = await files.namesStamp?.()
      await removed.write(files.arena(4096), 0)
      expect(await files.namesStamp?.()).equal(stamp)
      await rm(extentPathOf(directory, 1, 'log'))
      expect(await files.namesStamp?.()).not.equal(stamp)
      expect(await removed.hasName?.()).equal(false)
      for (const file of [replaced, removed]) await file.close()
    } finally {
      await rm(directory, { recursive: true })
    }
  })

  it('take no compressed bytes for holes', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-extents-'))
    const real = { stat: promises.stat, statfs: promises.statfs }
    // ZFS, on which the file compresses to half of its size.
    Object.assign(promises, {
      statfs: async (path: string) => Object.assign(await real.statfs(path), { type: 0x2fc1_2fc1 }),
      stat: async (path: string) => Object.assign(await real.stat(path), { blocks: 1024 }),
    })
    syncBuiltinESMExports()
    try {
      const files = await openExtentFiles(directory)
      await (await files.create(1, 1 << 20)).close()
      expect((await files.holesOf?.(1)) ?? 0).to.equal(0)
      expect((await files.punch?.(1, [{ offset: 0, length: 4096 }])) ?? false).to.equal(false)
    } finally {
      Object.assign(promises, real)
      syncBuiltinESMExports()
      await rm(directory, { recursive: true })
    }
  })

  it('punch holes that read as zeros, and keep the rest', async function () {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-extents-'))
    try {
      const files = await openExtentFiles(directory)
      const size = 1 << 20
      const file = await files.create(1, size)
      await file.write(files.arena(size).fill(7), 0)
      await file.sync()
      const before = (await files.holesOf?.(1)) ?? 0
      const ranges = [
        { offset: 64 * 1024, length: 256 * 1024 },
        { offset: 512 * 1024, length: 128 * 1024 },
      ]
      // Without hole punching, the call reports that and changes nothing.
      const done = (await files.punch?.(1, ranges)) ?? false
      const expected = new Uint8Array(size).fill(7)
      if (done) for (const { offset, length } of ranges) expected.fill(0, offset, offset + length)
      const read = new Uint8Array(size)
      expect(await file.read(read, 0)).to.equal(size)
      expect(Buffer.compare(read, expected)).to.equal(0)
      expect(((await files.holesOf?.(1)) ?? 0) - before).to.equal(done ? 384 * 1024 : 0)
      expect(await files.sizeOf(1)).to.equal(size)
      await file.close()
    } finally {
      await rm(directory, { recursive: true })
    }
  })

  it('need no sync when opened as durable, and hold what was written', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-extents-'))
    try {
      const files = await openExtentFiles(directory)
      const made = await files.create(1, 64 * 1024)
      expect(made.durable).to.equal(false)
      await made.close()
      const file = await files.open(1, true)
      expect(file.durable).to.equal(true)
      await file.write(files.arena(4096).fill(7), 8192)
      const read = new Uint8Array(4096)
      expect(await file.read(read, 8192)).to.equal(4096)
      expect(read).to.deep.equal(new Uint8Array(4096).fill(7))
      await file.close()
    } finally {
      await rm(directory, { recursive: true })
    }
  })

  it('work under a non-English locale', async () => {
    const { PATH } = process.env
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-extents-'))
    const script = `#!/bin/sh
[ "$1" = --version ] && exit 0
[ "$LC_ALL" = C ] && echo 'fallocate: Operation not supported' >&2 || echo 'fallocate: Nicht unterstützt' >&2
exit 1`
    await writeFile(join(directory, 'fallocate'), script, { mode: 0o755 })
    process.env['PATH'] = `${directory}:${PATH}`
    try {
      const files = await openExtentFiles(directory)
      await (await files.create(7, 64 * 1024)).close()
      expect(await files.punch?.(7, [{ offset: 4096, length: 4096 }])).to.equal(false)
    } finally {
      process.env['PATH'] = PATH
      await rm(directory, { recursive: true })
    }
  })
})
