/**
 * Disk changes with real filesystems. As under the shipped unit, the server has no privileges and a mount namespace that only
 * receives the host's mounts. The tests run in order.
 */

import { execFileSync } from 'node:child_process'
import { chmodSync, chownSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { expect } from 'chai'
import { type LoopFilesystem, loopFilesystems, mountLoopFilesystem } from '../../support/disk/loop-filesystem.ts'
import { cliPath, spawnProgram, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { followAdvice } from '../../support/server/advice.ts'
import { refusalOf, untilDisks, untilFinding } from '../../support/server/disks.ts'
import { expectStored, s3Load, type TestMachine, testMachines, untilReady } from '../../support/server/machines.ts'

const user = 54_321

for (const mode of [['--single'], []]) {
  requires(...loopFilesystems, 'setpriv').describe(`long: real mounts under holdfast server ${mode.join('')}`, () => {
    const mounted: LoopFilesystem[] = []
    let one: TestMachine
    let drive: LoopFilesystem
    let paths: string[]
    const keys: string[] = []
    after(async () => {
      drive.thaw()
      await one.stop()
      for (const filesystem of mounted.toReversed()) await filesystem.remove()
    })
    const machine = testMachines()

    function mount(path: string): LoopFilesystem {
      mounted.push(mountLoopFilesystem(path, 'ext4'))
      return mounted.at(-1)!
    }

    async function expectWhole(): Promise<void> {
      await untilDisks(one, paths)
      keys.push(...(await s3Load(one, 'photos').stop()))
      await one.untilHealthy(1)
      await expectStored(one, 'photos', keys)
      await one.ok('fsck --deep')
    }

    before(async () => {
      one = machine('one')
      chmodSync(machine.path(''), 0o755)
      const bays = mount(machine.path('bays')).path
      execFileSync('mount', ['--make-shared', bays])
      paths = [join(bays, 'a'), one.disk]
      for (const path of [one.dir, ...paths]) {
        mkdirSync(path, { recursive: true })
        chownSync(path, user, user)
      }
      drive = mount(paths[0]!)
      chownSync(drive.path, user, user)
      // The capability lets it read a checkout in root's home.
      const reads = ['--inh-caps=+dac_read_search', '--ambient-caps=+dac_read_search']
      const unit = [
        '--mount',
        '--propagation=slave',
        'setpriv',
        `--reuid=${user}`,
        `--regid=${user}`,
        '--clear-groups',
        ...reads,
      ]
      const place = ['--machine', 'one', '--listen', one.host, '--port', String(one.port), '--data', one.dir]
      const server = [process.execPath, cliPath, 'server', '--init', ...mode, ...place, '--disk', ...paths]
      const env = { HOLDFAST_DISK_PROBE: '500ms', HOLDFAST_DISK_FAIL_AFTER: '10s', UV_THREADPOOL_SIZE: '48' }
      await untilReady(one.adopt(spawnProgram('unshare', [...unit, ...server], { env })))
      await one.s3('PUT', '/photos')
      await expectWhole()
    })

    it('uses a failed disk again once it is mounted again', async () => {
      drive.shutDown()
      const summary = await untilFinding(one, 'DISK_FAILED')
      expect(await one.ok('incident show 1')).to.include(`one:${drive.path}`)
      const unmount = 'for i in $(seq 100); do umount "$0" 2>/dev/null && exit; sleep 0.1; done'
      const listOpenFiles = 'find /proc/[0-9]*/fd -lname "$0*" -printf "%p %l\\n" >&2'
      execFileSync('sh', ['-c', `${unmount}; ${listOpenFiles}; umount "$0"`, drive.path], { stdio: 'pipe' })
      drive.mount()
      await followAdvice(one, summary, { only: 'activate' })
      await expectWhole()
    })

    it('refuses a dead drive and a bare mount point, and takes a new drive once it may write there', async () => {
      drive.shutDown()
      const summary = await untilFinding(one, 'DISK_FAILED')
      const replace = `disk replace ${drive.path} --yes`
      expect(await refusalOf(one, replace)).to.match(/mount (a working|the new) drive/i)
      drive.unmount()
      expect(await refusalOf(one, replace)).to.include(`its last disk was mounted at ${drive.path}`)
      expect(readdirSync(drive.path)).to.eql([])
      drive = mount(drive.path)
      await followAdvice(one, await refusalOf(one, replace), { only: 'chown' })
      await followAdvice(one, summary, { only: 'replace' })
      await expectWhole()
    })

    it('does not reopen a disk whose filesystem refuses writes after an error, and replaces it', async () => {
      execFileSync('mount', ['-o', 'remount,errors=remount-ro', drive.path])
      const device = execFileSync('findmnt', ['-no', 'SOURCE', '--mountpoint', drive.path], { encoding: 'utf8' }).trim()
      expect(device).to.match(/^\/dev\/loop\d+$/)
      writeFileSync(`/sys/fs/ext4/${basename(device)}/trigger_fs_error`, 'test')
      await until('the disk is not ok', async () => /read-only|failed/.test(await one.ok('disk ls')))
      expect(await refusalOf(one, `disk activate ${drive.path}`)).to.match(
        /refuses writes|is on a read-only filesystem/,
      )
      drive.unmount()
      drive = mount(drive.path)
      chownSync(drive.path, user, user)
      await one.ok(`disk replace ${drive.path}`)
      await expectWhole()
    })

    it('replaces a drive that was swapped while it worked', async () => {
      drive.unmount()
      drive = mount(drive.path)
      chownSync(drive.path, user, user)
      await one.ok(`disk replace ${drive.path}`)
      await expectWhole()
    })

    it('replaces a drive that still hangs', async () => {
      drive.freeze()
      await untilFinding(one, 'DISK_FAILED')
      paths[0] = mount(machine.path('bays/b')).path
      chownSync(paths[0], user, user)
      await one.ok(`disk replace ${drive.path} --with ${paths[0]}`)
      await expectWhole()
    })
  })
}
