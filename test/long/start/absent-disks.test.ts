/** `holdfast server` restarts with disks that are not at their paths (server rule 10). The tests run in order. */

import { execFileSync, spawnSync } from 'node:child_process'
import { chmodSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { cliPath, spawnProgram, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { followAdvice } from '../../support/server/advice.ts'
import { expectStored, s3Load, type TestMachine, testMachines, untilReady } from '../../support/server/machines.ts'

const hasNamespaces = spawnSync('unshare', ['-rm', 'mount', '--bind', '/etc/fstab', '/etc/fstab']).status === 0

function contentsOf(path: string): string[] {
  const names = existsSync(path) ? ['.', ...readdirSync(path, { recursive: true, encoding: 'utf8' })] : []
  return names.map((name) => `${name} ${statSync(join(path, name)).mtimeMs}`)
}

/** Resolves to the reason for each path, when the status reports exactly these. */
function untilAbsent(machine: TestMachine, paths: readonly string[]): Promise<string[]> {
  return machine.withStore((store) =>
    until(`the status reports ${paths.join(', ')}`, async () => {
      const faults = (await store.admin.status()).nodes.flatMap((node) => node.faults)
      expect(faults.map(({ path }) => path)).to.eql(paths)
      return faults.map(({ reason }) => reason)
    }),
  )
}

function takeAway(disk: string): void {
  renameSync(disk, `${disk}-away`)
}

function putBack(disk: string): void {
  if (existsSync(disk)) renameSync(disk, `${disk}-wrong`)
  renameSync(`${disk}-away`, disk)
  rmSync(`${disk}-wrong`, { recursive: true, force: true })
}

/** Opening a FIFO blocks as a read of a hung disk does. */
function hang(disk: string): void {
  mkdirSync(disk)
  execFileSync('mkfifo', [join(disk, 'identity')])
}

for (const mode of [['--single'], []]) {
  describe(`long: holdfast server ${mode.join('') || 'with child processes'} without some disks`, () => {
    const machine = testMachines()
    let one: TestMachine
    let disks: [string, string, string]
    const keys: string[] = []

    async function expectWhole(): Promise<void> {
      await untilAbsent(one, [])
      await one.untilHealthy(1)
      await expectStored(one, 'photos', keys)
      expect(one.running.output()).not.to.include('is restarted')
      expect((await one.stop())?.code).to.equal(0)
    }

    function startIn(namespace: string, setUp: string): Promise<void> {
      const server = [process.execPath, cliPath, 'server', '--data', one.dir]
      return untilReady(
        one.adopt(spawnProgram('unshare', [namespace, 'sh', '-ec', `${setUp}; exec "$@"`, 'sh', ...server])),
      )
    }

    before(async () => {
      one = machine('one')
      disks = [machine.path('a'), machine.path('b'), machine.path('c')]
      await one.start(['--init', ...mode, '--disk', ...disks])
      await one.s3('PUT', '/photos')
      keys.push(...(await s3Load(one, 'photos').stop()))
      await expectWhole()
    })

    it('serves beside a hung disk, stops, and takes the disk back', async () => {
      takeAway(disks[0])
      hang(disks[0])
      await one.start()
      keys.push(...(await s3Load(one, 'photos').stop()))
      expect((await one.stop())?.code).to.equal(0)
      await one.startAsUnit()
      expect((await untilAbsent(one, [disks[0]]))[0]).to.include('does not answer')
      putBack(disks[0])
      await expectWhole()
    })

    it('starts without any disk, and leaves an empty path, foreign files and a foreign disk alone', async () => {
      for (const disk of disks) takeAway(disk)
      const other = machine('other')
      await other.start(['--init', '--single', '--machine', 'one', '--disk', disks[2]])
      await other.stop()
      rmSync(join(disks[2], 'security-required'), { force: true })
      for (const disk of disks.slice(0, 2)) mkdirSync(disk)
      writeFileSync(join(disks[1], 'notes.txt'), 'mine')
      const before = disks.map(contentsOf)
      await one.start()
      expect((await untilAbsent(one, disks)).join()).to.match(/may not be mounted.*notes\.txt.*another cluster/)
      expect((await one.s3('GET', '/photos')).text).to.include(keys[0])
      await one.kill()
      await one.startAsUnit()
      await untilAbsent(one, disks)
      expect(disks.map(contentsOf)).to.eql(before)
      for (const disk of disks) putBack(disk)
      await expectWhole()
    })

    requires({ namespaces: hasNamespaces }).it('waits for a read-only disk, and for one in fstab', async () => {
      const [a, b] = disks
      takeAway(b)
      mkdirSync(b)
      writeFileSync(machine.path('fstab'), `UUID=1 ${b} ext4 nofail\n`)
      await startIn('-rm', `mount --bind ${machine.path('fstab')} /etc/fstab; mount --bind -o ro ${a} ${a}`)
      expect((await untilAbsent(one, [a, b])).join()).to.match(/read-only.*fstab lists/)
      await expectStored(one, 'photos', keys)
      const mount = `mount -o remount,bind,rw ${a}; mount --bind ${b}-away ${b}`
      execFileSync('nsenter', ['-t', String(one.running.pid), '-U', '-m', '--preserve-credentials', 'sh', '-ec', mount])
      await expectWhole()
      expect(readdirSync(b)).to.eql([])
      putBack(b)
    })

    requires({ namespaces: hasNamespaces }).it('waits for disks that it may not read or write', async () => {
      const [a, b] = disks
      chmodSync(a, 0)
      chmodSync(b, 0o500)
      await startIn('--map-user=1000', 'true')
      const [unreadable, unwritable] = await untilAbsent(one, [a, b])
      expect(unreadable).to.include('permission denied')
      chmodSync(a, 0o700)
      await followAdvice(one, unwritable!)
      await expectWhole()
    })

    it('takes a replacement with the command that it advises', async () => {
      rmSync(disks[1], { recursive: true })
      mkdirSync(disks[1])
      await one.startAsUnit()
      await followAdvice(one, one.running.output(), { only: '--empty-disk accept' })
      await one.untilHealthy(1)
      await one.ok('fsck --deep')
      await expectWhole()
    })
  })
}
