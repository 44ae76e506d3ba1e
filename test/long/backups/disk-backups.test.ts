/** Backups of a secure cluster with real processes: the manual's cron job, backups on data disks, and restores from them. */

import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect } from 'chai'
import { createJsonLog } from '../../../src/drivers/telemetry/log-json.ts'
import { keepBackups } from '../../main/backups/real-keeper.ts'
import { connect, type NewKey } from '../../../src/main/index.ts'
import { damage, storedOn } from '../../main/backups/kit.ts'
import { TestCluster } from '../../support/cluster.ts'
import { cliPath, type Ended, runCli, spawnProgram, until } from '../../support/processes.ts'

describe('long: backups of a secure cluster', () => {
  let cluster: TestCluster
  let disks: string[]

  before(async () => {
    cluster = await TestCluster.start({ meta: 1, storage: 3, disks: 2, secure: true })
    disks = ['d1', 'd2'].map((name) => join(cluster.node('s1').directory, name))
    await cluster.ok(['mb', 'photos'])
    await cluster.ok(['put', '-', 'photos/cat'], 'a cat')
  })

  after(() => cluster?.stop())

  it('names the missing CA or key, not a version, whichever command meets the cluster', async () => {
    const meta = ['--meta', cluster.meta.join(',')]
    const file = join(cluster.directory, 'refused.hfb')
    for (const command of [['backup', file], ['status'], ['ls'], ['doctor'], ['replicator']]) {
      const { code, stdout, stderr } = await runCli([...command, ...meta])
      expect(code, command[0]).to.equal(7)
      expect(stdout + stderr)
        .to.match(/requires TLS, but the caller has no CA: .*--ca.*access key/)
        .and.not.match(/newer than/)
    }
    const { stderr } = await runCli(['backup', file, ...meta, '--ca', cluster.security.ca ?? ''])
    expect(stderr).to.include('requires an access key')
  })

  it('runs the commands and the crontab of the manual', async () => {
    const home = join(cluster.directory, 'home')
    const [bin, backups] = [join(home, 'bin'), join(home, 'backups')]
    for (const folder of [bin, backups]) mkdirSync(folder, { recursive: true })
    writeFileSync(join(bin, 'holdfast'), `#!/bin/sh\nexec node '${cliPath}' "$@"\n`, { mode: 0o755 })
    const page = readFileSync('docs/operating/backup.md', 'utf8')
      .replaceAll('/usr/local/bin', `${bin}:${dirname(process.execPath)}`)
      .replaceAll(/(?<=[ =])\/backups/g, backups)
      .replaceAll('10.0.0.1:7400,10.0.0.2:7400', cluster.meta.join(','))
      .replaceAll('/etc/holdfast/ca.pem', cluster.security.ca ?? '')
    const line = (pattern: RegExp): string => pattern.exec(page)?.[0] ?? assert.fail(`the page lacks ${pattern}`)
    // Like cron, this passes on no variable but HOME and the crontab's own.
    const run = async (script: string, variables: Record<string, string> = {}, input = ''): Promise<Ended> => {
      const given = Object.entries({ HOME: home, ...variables }).map(([name, value]) => `${name}=${value}`)
      const args = ['-i', line(/^PATH=.*/m), ...given, '/bin/sh', '-c', script]
      const ended = await spawnProgram('env', args, { cwd: home, input }).ended
      expect(ended.code, `${script}: ${ended.stderr}`).to.equal(0)
      return ended
    }
    const admin = { ...cluster.clientEnvironment, HOLDFAST_META: cluster.meta.join(',') }
    await run(line(/^echo .*policy put.*/m), admin)
    const key = JSON.parse((await run(`${line(/^holdfast user add.*/m)} --json`, admin)).stdout) as NewKey
    await run(line(/^holdfast profile add.*/m).replace(/ID$/, key.accessKeyId), {}, `${key.secretAccessKey}\n`)
    const old = join(backups, 'meta-old.hfb')
    writeFileSync(old, '')
    utimesSync(old, 0, 0)
    const job = await run(line(/(?<=^17 \* \* \* \* ).*/m).replaceAll('\\%', '%'))
    expect(job.stdout + job.stderr, 'cron would send mail').to.equal('')
    expect(readdirSync(backups).join()).to.match(/^meta-\d{4}-\d\d-\d\d-\d\d\.hfb$/)
    expect((await cluster.status()).lastBackup).to.deep.include({ stale: false, replicated: true, machines: [] })
  })

  it("keeps backups on two disks with a member's certificate, and shows them in the status", async () => {
    const [cert, key] = ['--tls-cert', '--tls-key'].map((flag) => {
      const { args } = cluster.node('m1')
      return args[args.indexOf(flag) + 1] ?? ''
    }) as [string, string]
    const store = await connect({ meta: cluster.meta, ca: cluster.security.ca, certificate: { cert, key } })
    const stop = new AbortController()
    const log = createJsonLog({ level: 'warn' })
    const keeping = keepBackups({ store, machine: 'one', disks, intervalMs: 500, log }, stop.signal)
    try {
      await until('each disk has three', () =>
        disks.every((disk) => storedOn(disk).filter(Number.isInteger).length >= 3),
      )
    } finally {
      stop.abort()
      await keeping
      await store.close()
    }
    await until('the backup is stale', async () => (await cluster.ok(['status'])).includes('BACKUP_STALE'))
    expect(await cluster.ok(['status'])).to.match(/^backup .* UTC \(stale\); .*is kept at least until/m)
    expect(await cluster.ok(['doctor'])).to.include('BACKUP_STALE')
  })

  it('leaves the folder to itself in the storage tools and at a start', async () => {
    const [disk = ''] = disks
    const before = storedOn(disk)
    await cluster.kill('s1', 'SIGTERM')
    for (const tool of ['inspect', 'rebuild-index']) {
      const { code, stdout, stderr } = await runCli(['storage', tool, disk])
      expect(code, stdout + stderr).to.equal(0)
    }
    cluster.startNode('s1')
    await cluster.untilFull()
    expect(storedOn(disk)).to.deep.equal(before)
  })

  it('refuses a running cluster and a wrong master key, and leaves nothing', async () => {
    const [dataDir, wrongKey] = [join(cluster.directory, 'm2'), join(cluster.directory, 'wrong.key')]
    const args = [
      'restore',
      '--from-disk',
      ...disks,
      '--data',
      dataDir,
      '--id',
      'm2',
      '--listen',
      cluster.node('m1').listen,
    ]
    expect((await runCli(args)).stderr).to.match(/meta node m1 at .* answers/)
    await cluster.kill('m1')
    writeFileSync(wrongKey, '0'.repeat(64))
    expect((await runCli([...args, '--master-key-file', wrongKey])).stderr).to.include('master key is wrong')
    expect(existsSync(dataDir)).to.equal(false)
  })

  it('restores twice beside running storage nodes, without --seen, and skips a damaged backup', async () => {
    const { directory, listen } = cluster.node('m1')
    const master = ['--master-key-file', join(cluster.certificates, 'master.key')]
    const restore = async (code: number, ...flags: string[]): Promise<Ended> => {
      rmSync(directory, { recursive: true })
      const args = ['restore', '--from-disk', ...disks, '--data', directory, '--id', 'm1', '--listen', listen]
      const ended = await runCli([...args, ...master, ...flags])
      expect(ended.code, ended.stderr).to.equal(code)
      cluster.startNode('m1')
      await cluster.untilUp()
      expect(await cluster.ok(['cat', 'photos/cat'])).to.equal('a cat')
      await cluster.kill('m1')
      return ended
    }
    const first = JSON.parse((await restore(0, '--json')).stdout) as { file: string; clusterIncarnation: number }
    damage(first.file)
    // The disks show that the first restored cluster has run, and it has left no backup.
    const { stdout, stderr } = await restore(6)
    expect(stderr).to.include('the restore is incomplete')
    expect(stderr).to.include(`${first.file} was skipped`)
    expect(stdout).to.match(/^the backup is [\dms ]+ old: /)
    expect(Number(/restored as cluster \w+, incarnation (\d+)/.exec(stdout)?.[1])).to.be.above(first.clusterIncarnation)
  })

  it('needs exactly one source for a restore', async () => {
    for (const sources of [[], ['meta.hfb', '--from-disk', ...disks]]) {
      const { code, stderr } = await runCli(['restore', ...sources, '--data', 'new', '--id', 'm1', '--listen', ':1'])
      expect([code, stderr.includes('needs one source')]).to.deep.equal([2, true])
    }
  })
})
