/**
 * The AWS CLI, restic and a volume fill three default servers, which are then killed. diff, restic and qemu-img judge the
 * exports of their read-only disks, and of their archive. The tests run in order.
 */

import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import { decodeExtentHeader } from '../../../src/core/chunk/extent-header.ts'
import { firstGroupOffset, sectorBytes } from '../../../src/core/chunk/position.ts'
import { readExtentFiles } from '../../../src/drivers/fs/disk-reader.ts'
import { withExtentPath } from '../../../src/drivers/fs/extent-names.ts'
import { createXxHasher } from '../../../src/drivers/system/hasher.ts'
import { parseChunkId } from '../../../src/model/ids.ts'
import { ExtentScanner, scanBufferBytes } from '../../../src/storage/engine/log/extent-walk.ts'
import { ArchiveSite } from '../../support/archive/site.ts'
import { exported, listOf } from '../../support/export.ts'
import { peerOf } from '../../support/peers/peers.ts'
import { runCli, spawnCli, spawnProgram, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { untilJournaled } from '../../support/server/journal.ts'
import { type TestMachine, testMachines } from '../../support/server/machines.ts'

const isRoot = process.geteuid?.() === 0

/** A replica that a stripe has given up stays in its extent until space is needed. The export would use it, and decode nothing. */
async function eraseCopies(disk: string, ids: readonly (number | undefined)[]): Promise<void> {
  const [extents, { sumInto }] = [readExtentFiles(disk), await createXxHasher()]
  for (const sequence of await extents.list()) {
    const file = await extents.open(sequence)
    // The export also searches a free file, which has the header of its earlier use.
    const sector = new Uint8Array(sectorBytes)
    await file.read(sector, 0)
    const header = decodeExtentHeader(sector, sumInto)
    const scanner = new ExtentScanner(
      { sequence: header?.sequence ?? sequence, file, header, release: () => {} },
      sumInto,
      new Uint8Array(scanBufferBytes),
    )
    const writer = await withExtentPath(disk, sequence, (path) => open(path, 'r+'))
    for await (const group of scanner.groups(firstGroupOffset, file.size)) {
      for (const { record, location } of (await scanner.contents(group)).contents) {
        if (record.kind === 'put' && ids.includes(record.id))
          await writer.write(Buffer.alloc(record.length), 0, record.length, location.payload)
      }
    }
    await Promise.all([file.close(), writer.close()])
  }
}

requires('aws', 'restic', 'qemu-img', { root: isRoot }).describe('export: judged by other programs', () => {
  const mounts: string[] = []
  // Before the hook that removes the machines' files.
  after(() => {
    for (const path of mounts) execFileSync('umount', ['--lazy', path])
  })
  const machine = testMachines()
  let servers: [TestMachine, TestMachine, TestMachine]
  let site: ArchiveSite
  let keyFlags: string[]

  const disksOf = ({ disk }: TestMachine): string[] => [disk, `${disk}-2`]
  const readOnly = (...some: TestMachine[]): string[] => [
    '--disk',
    ...some.flatMap(disksOf).map((disk) => `${disk}-ro`),
  ]

  /** The script inherits no variable, so it finds no other key or proxy. */
  async function sh(script: string, variables: Record<string, string> = {}): Promise<string> {
    const all = {
      PATH: process.env['PATH'],
      HOME: machine.path(''),
      RESTIC_PASSWORD: 'test',
      AWS_EC2_METADATA_DISABLED: 'true',
      ...variables,
    }
    const words = Object.entries(all).map(([name, value]) => `${name}=${value}`)
    const { code, stdout, stderr } = await spawnProgram('env', ['-i', ...words, 'sh', '-ec', script], {
      cwd: machine.path(''),
    }).ended
    expect(code, stdout + stderr).to.equal(0)
    return stdout
  }

  function mount(path: string, ...args: string[]): void {
    mkdirSync(path)
    execFileSync('mount', [...args, path])
    mounts.push(path)
  }

  async function judge(out: string): Promise<void> {
    const output = await sh(`for bucket in plain coded sealed; do diff -r in ${out}/$bucket; done
      restic --no-cache --no-lock -r ${out}/restic check --read-data
      qemu-img compare -f raw -F raw before.raw ${out}/_volumes/vm@before.img
      qemu-img compare -f raw -F raw vm.raw ${out}/_volumes/vm.img`)
    expect(output).to.include('no errors were found')
  }

  async function fill(first: TestMachine): Promise<void> {
    const { endpoint, accessKeyId, secretAccessKey } = first.file.s3!
    await sh(
      `mkdir -p 'in/Deep/ü ñ' in/deep
      for n in $(seq 40); do head -c $((n * n * 37)) /dev/urandom > in/deep/$n; done
      head -c 21000000 /dev/urandom > in/parts
      head -c 7000000 /dev/urandom > 'in/Deep/ü ñ/one put'
      : > in/empty; echo upper > in/README; echo lower > in/readme
      for bucket in plain coded sealed restic; do aws s3 mb s3://$bucket; done
      aws s3 sync --quiet in s3://plain
      aws s3 sync --quiet in s3://coded
      aws s3 sync --quiet in s3://sealed --sse AES256
      export RESTIC_REPOSITORY="s3:$AWS_ENDPOINT_URL/restic"
      restic --no-cache init; restic --no-cache backup in
      truncate -s 1100M vm.raw
      for at in 0 77 1020; do dd if=/dev/urandom of=vm.raw bs=1M seek=$at count=6 conv=notrunc 2>&1; done
      cp --sparse=always vm.raw before.raw
      head -c 9000 /dev/zero | tr '\\0' x | dd of=vm.raw bs=1 seek=4096 conv=notrunc 2>&1`,
      {
        AWS_ENDPOINT_URL: endpoint,
        AWS_ACCESS_KEY_ID: accessKeyId,
        AWS_SECRET_ACCESS_KEY: secretAccessKey,
        AWS_DEFAULT_REGION: 'us-east-1',
      },
    )
    await first.ok(`volume import ${machine.path('before.raw')} vm`)
    await first.withStore(async (store) => {
      await store.volumes.snapshot('vm', 'before')
      const volume = await store.volumes.open('vm')
      await volume.write(4096, Buffer.alloc(9000, 'x'))
      await volume.close()
      await store.erasure.set('coded', '4+2', { afterMs: 0 })
      await until(
        'the large object has stripes, and no other replicas',
        async () => {
          const coded = (await store.stat('coded', 'parts')).chunks.filter(({ stripe }) => stripe !== undefined)
          return coded.length >= 4 && coded.every(({ replicas }) => replicas.length === 1)
        },
        180_000,
      )
    })
  }

  before(async () => {
    servers = [machine('a'), machine('b'), machine('c')]
    const [first, ...others] = servers
    const flagsOf = (one: TestMachine): string[] => ['--s3-tls', 'off', '--disk', ...disksOf(one)]
    await first.start(['--init', ...flagsOf(first)])
    await Promise.all(others.map((one) => one.start([...first.joinFlags(), ...flagsOf(one)])))
    await first.untilHealthy(3)
    await fill(first)

    const vault = machine('vault')
    await vault.start(['--init', '--single', '--s3-tls', 'off'])
    const peer = peerOf(new URL(vault.file.s3!.endpoint).host, vault.file.s3!, async () => void (await vault.stop()))
    site = new ArchiveSite(peer, machine.path('master.key'))
    keyFlags = ['--master-key-file', site.keyFile]
    await site.add(first)
    await first.ok('archive run --wait')

    await Promise.all(servers.map(untilJournaled))
    const { chunks } = await first.withStore((store) => store.stat('coded', 'parts'))
    const givenUp = servers.map(({ file }) =>
      chunks.filter(({ replicas }) => !replicas.some(({ node }) => file.storage.some(({ id }) => id === node))),
    )
    await Promise.all(servers.map((one) => one.kill()))
    for (const [at, one] of servers.entries()) {
      for (const disk of disksOf(one))
        await eraseCopies(
          disk,
          givenUp[at]!.map(({ id }) => parseChunkId(id)),
        )
    }
    for (const { dir } of servers) rmSync(dir, { recursive: true })
    for (const disk of servers.flatMap(disksOf)) mount(`${disk}-ro`, '--bind', '-o', 'ro', disk)
  })

  after(() => site?.peer.stop())

  it('returns all from the disks of two machines', async () => {
    await exported([...readOnly(servers[1], servers[2]), '--into', machine.path('two'), ...keyFlags])
    await judge('two')
  })

  it('returns the replicated objects from one machine, names the other disks, and continues with those', async () => {
    const into = ['--into', machine.path('one'), ...keyFlags]
    const { failures, absentDisks, objects } = await exported([...readOnly(servers[0]), ...into], 6)
    expect(failures.map(({ bucket, key }) => `${bucket}/${key}`)).to.include('coded/parts')
    expect(failures.filter(({ bucket }) => bucket !== 'coded')).to.eql([])
    const others = servers.slice(1).flatMap((one) => disksOf(one).map((disk) => `${disk} of machine ${one.name}`))
    expect(absentDisks.map(({ disk }) => disk.replace(/ \(serial .*/, ''))).to.have.members(others)
    const repeat = await exported([...readOnly(servers[0], servers[2]), ...into])
    expect(repeat.skipped).to.equal(objects - failures.length)
    await judge('one')
  })

  it('returns all from the archive', async () => {
    await exported(['--from', site.url, '--into', machine.path('archived'), ...keyFlags], 0, site.peer.environment)
    await judge('archived')
  })

  it('stops at a full target, and continues when there is space', async () => {
    const target = machine.path('small')
    mount(target, '-t', 'tmpfs', '-o', 'size=40m', 'tmpfs')
    const args = [...readOnly(...servers), '--into', target, ...keyFlags]
    const { code, stderr } = await runCli(['export', ...args])
    expect(stderr).to.include('Free some space, and repeat the command')
    expect(code).to.equal(6)
    execFileSync('mount', ['-o', 'remount,size=400m', target])
    expect((await exported(args)).skipped).to.be.above(0)
    await judge('small')
  })

  it('continues after a kill, and leaves no temporary file', async () => {
    const [target, scratch] = [machine.path('killed'), machine.path('scratch')]
    mkdirSync(scratch)
    const args = [...readOnly(...servers), '--into', target, '--scratch', scratch, ...keyFlags]
    const running = spawnCli(['export', ...args])
    const partial = join(target, '_partial')
    while (!existsSync(partial) || readdirSync(partial).length < 5) await new Promise(setImmediate)
    running.child.kill('SIGKILL')
    await running.ended
    await exported(args)
    await judge('killed')
    expect([
      existsSync(partial),
      readdirSync(scratch),
      listOf(target).filter(({ outcome }) => outcome !== 'exported'),
    ]).to.eql([false, [], []])
  })

  it('refuses the disks of two clusters', async () => {
    const { code, stderr } = await runCli([
      'export',
      ...readOnly(servers[0]),
      machine('vault').disk,
      '--into',
      machine.path('mixed'),
    ])
    expect([code, existsSync(machine.path('mixed'))], stderr).to.eql([1, false])
    expect(stderr).to.include('give the disks of one cluster')
  })

  it('is named by a restore that finds a disk read-only', async () => {
    const flags = readOnly(servers[0])
    const { stderr } = await servers[0].spawn(['--restore', ...flags, ...keyFlags]).ended
    expect(stderr)
      .to.include('is on a read-only filesystem')
      .and.include(`"holdfast export ${flags.join(' ')} --into DIR"`)
  })
})
