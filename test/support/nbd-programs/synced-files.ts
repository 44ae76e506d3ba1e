/** A guest that syncs one file after another to ext4, and the comparison of those files with a volume's content. */

import { createHash } from 'node:crypto'
import { existsSync, mkdtempSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { type Running, until } from '../processes.ts'
import { attempt, run } from './gateways.ts'

type Console = Pick<Running, 'output'>

/** Each file stays answered but unflushed for a moment. A gateway that is killed then must not lose it. */
export const writeFiles = `
cd /mnt; mkdir -p kept
i=$(ls kept | wc -l)
while :; do
  i=$((i + 1))
  head -c $(((i * 7 % 31 + 1) * 4096)) /dev/urandom >/tmp/next
  dd if=/tmp/next of=kept/$i bs=128k oflag=direct status=none
  echo "written $i;"
  sleep 0.2
  sync kept/$i kept
  sum=$(md5sum </tmp/next)
  echo "synced $i \${sum%% *};"
done
`

/** The checksum of each file that the guest has reported as synced, by its name. */
export function syncedFiles(guest: Console): Map<string, string> {
  return new Map([...guest.output().matchAll(/synced (\d+) (\w{32});/g)].map(([, name = '', sum = '']) => [name, sum]))
}

/** Waits for `count` further synced files. Fails at an I/O error. */
export async function untilMoreSynced(guest: Console, count: number): Promise<void> {
  const wanted = syncedFiles(guest).size + count
  const hasFailed = (): boolean => /guest: failed|qemu-system/.test(guest.output())
  await until(`${wanted} synced files`, () => syncedFiles(guest).size >= wanted || hasFailed())
  expect(hasFailed(), guest.output()).to.equal(false)
}

/** Makes an empty filesystem of 256 MiB, for `volume import`. */
export async function makeFilesystem(image: string): Promise<void> {
  await run('mke2fs', '-q', '-t', 'ext4', '-b', '4096', '-E', 'lazy_itable_init=0', image, '256M')
}

/** Replays the journal of the raw image, checks the filesystem, and compares the content of every file. */
export async function expectFiles(image: string, files: ReadonlyMap<string, string>): Promise<void> {
  await run('e2fsck', '-y', '-E', 'journal_only', image)
  const check = await attempt('e2fsck', '-fn', image)
  expect(check.code, check.output).to.equal(0)
  const folder = mkdtempSync(`${image}-`)
  await run('debugfs', '-R', `rdump kept ${folder}`, image)
  const sumOf = (path: string): string =>
    existsSync(path) ? createHash('md5').update(readFileSync(path)).digest('hex') : 'missing'
  expect(files.size).to.be.above(0)
  expect(new Map([...files.keys()].map((name) => [name, sumOf(join(folder, 'kept', name))]))).to.deep.equal(files)
}
