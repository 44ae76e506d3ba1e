/** The disks of an idle `holdfast server` break in different ways at once (docs/design/disk.md, "The probe"). */

import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, renameSync, writeFileSync } from 'node:fs'
import { basename } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'chai'
import { type LoopFilesystem, loopFilesystems, mountLoopFilesystem } from '../../support/disk/loop-filesystem.ts'
import { requires } from '../../support/requires.ts'
import { detectionTimesMs, untilNamed } from '../../support/server/failing-disks.ts'
import { contentOf, expectStored, s3Load, testMachines } from '../../support/server/machines.ts'

/** Makes ext4 report an error, after which it refuses all writes. */
function turnReadOnly({ path }: LoopFilesystem): void {
  const device = execFileSync('findmnt', ['-n', '-o', 'SOURCE', '--mountpoint', path], { encoding: 'utf8' }).trim()
  execFileSync('mount', ['-o', 'remount,errors=remount-ro', path])
  writeFileSync(`/sys/fs/ext4/${basename(device)}/trigger_fs_error`, 'test')
}

requires(...loopFilesystems).describe('an idle server whose disks break', () => {
  const filesystems: LoopFilesystem[] = []
  after(() => Promise.all(filesystems.map((one) => one.remove())))
  const machineOf = testMachines()

  it('names each within 30 s, and keeps the others', async () => {
    const machine = machineOf('a')
    const mount = (name: string): LoopFilesystem => {
      filesystems.push(mountLoopFilesystem(machineOf.path(name), 'ext4'))
      return filesystems.at(-1)!
    }
    const frozen = [mount('frozen-1'), mount('frozen-2')]
    const [dead, unmounted, readOnly] = [mount('dead'), mount('unmounted'), mount('read-only')]
    const gone = machineOf.path('gone')
    const failing = [...[...frozen, dead, unmounted].map(({ path }) => path), gone]
    const disks = [...failing, readOnly.path, machine.disk, machineOf.path('good')]
    await machine.start(['--init', '--single', '--disk', ...disks], { HOLDFAST_BUCKETS: 'photos' })
    await machine.untilHealthy(1)
    dead.shutDown()
    unmounted.unmount()
    renameSync(gone, `${gone}.moved`)
    turnReadOnly(readOnly)
    for (const one of frozen) one.freeze()
    await Promise.all([
      ...failing.map((path) => untilNamed(machine, 'DISK_FAILED', path)),
      untilNamed(machine, 'DISK_READ_ONLY', readOnly.path),
    ])
    for (const ms of await detectionTimesMs(machine, failing.length)) expect(ms).to.be.within(1, 30_000)
    expect(await machine.s3('PUT', '/photos/key-0', contentOf('key-0'))).to.include({ status: 200 })
    await expectStored(machine, 'photos', ['key-0'])
    expect([readdirSync(unmounted.path), existsSync(gone)]).to.eql([[], false])
    // This fails while a file is open.
    execFileSync('umount', [dead.path])
  })
})

describe('a server that runs for 7 % of the time', () => {
  const machineOf = testMachines()

  it('fails no disk', async () => {
    const machine = machineOf('a')
    await machine.start(['--init', '--single', '--disk', machine.disk, machineOf.path('b')], {
      HOLDFAST_BUCKETS: 'photos',
    })
    await machine.untilHealthy(1)
    const load = s3Load(machine, 'photos')
    for (let second = 0; second < 45; second++) {
      machine.running.child.kill('SIGSTOP')
      await sleep(930)
      machine.running.child.kill('SIGCONT')
      await sleep(70)
    }
    await expectStored(machine, 'photos', await load.stop())
    const { nodes } = await machine.withStore((store) => store.admin.status())
    expect(nodes.flatMap(({ disks }) => disks.map(({ state }) => state))).to.eql(['ok', 'ok'])
  })
})
