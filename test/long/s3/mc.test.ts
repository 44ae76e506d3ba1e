/** MinIO's `mc` against three machines of `holdfast server` with default settings. The tests run in order. */

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { type Running, spawnProgram, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { sendRaw } from '../../support/s3/requests.ts'
import { type TestMachine, testMachines } from '../../support/server/machines.ts'

requires('mc', 'tar').describe('mc against holdfast server', () => {
  const machine = testMachines()
  const started: Running[] = []
  /** The machine whose gateway `mc` uses. It does not lead at the start. */
  let entry: TestMachine
  let leader: TestMachine
  let third: TestMachine

  function start(args: string): Running {
    const { accessKeyId, secretAccessKey } = machine('a').file.s3!
    const env = {
      MC_HOST_hf: entry.file.s3!.endpoint.replace('//', `//${accessKeyId}:${secretAccessKey}@`),
      MC_CONFIG_DIR: machine.path('mc'),
      MC_UPDATE: 'off',
      SSL_CERT_FILE: entry.file.security!.ca,
    }
    const running = spawnProgram('mc', args.split(' '), { env, cwd: machine.path('') })
    started.push(running)
    return running
  }

  async function mc(args: string): Promise<string> {
    const { code, stdout, stderr } = await start(args).ended
    expect({ code, stderr }, `mc ${args}`).to.deep.equal({ code: 0, stderr: '' })
    return stdout.trim()
  }

  function untilHealth(expected: readonly number[]): Promise<unknown> {
    const { s3, security } = entry.file
    const ask = async (name: string): Promise<number> =>
      (await sendRaw(s3!.endpoint, { path: `/minio/health/${name}` }, readFileSync(security!.ca, 'utf8'))).status
    const routes = ['live', 'ready', 'cluster', 'cluster/read', 'cluster?maintenance=true']
    return until(
      `the health routes answer ${expected.join()}`,
      async () => (await Promise.all(routes.map(ask))).join() === expected.join(),
    )
  }

  before(async () => {
    const all = ['a', 'b', 'c'].map(machine)
    await machine('a').start(['--init'])
    for (const one of all.slice(1)) await one.start(machine('a').joinFlags())
    const { meta } = await machine('a').untilHealthy(3)
    leader = machine(meta.find(({ role }) => role === 'leader')!.machine!)
    entry = all.find((one) => one !== leader)!
    third = all.findLast((one) => one !== leader)!
    for (const name of ['site', 'copy']) mkdirSync(machine.path(name))
    for (const name of ['a.html', 'b c+.txt']) writeFileSync(machine.path(`site/${name}`), name)
    await mc('mb hf/files hf/watched')
  })

  afterEach(async () => {
    for (const { child } of started) child.kill('SIGKILL')
    await Promise.all(started.splice(0).map(({ ended }) => ended))
  })

  it('extracts an archive, finds objects by tags and metadata, and purges a prefix', async () => {
    await spawnProgram('tar', ['czf', 'all.tgz', 'site'], { cwd: machine.path('') }).ended
    await mc('cp --disable-multipart --attr X-Amz-Meta-Snowball-Auto-Extract=true all.tgz hf/files')
    expect(await mc('cat hf/files/site/a.html')).to.equal('a.html')
    await mc('cp --tags kind=page --attr color=red site/a.html hf/files/tagged')
    expect(await mc('find hf/files --tags kind=page')).to.equal('hf/files/tagged')
    expect(await mc('find hf/files --metadata color=red')).to.equal('hf/files/tagged')
    const purge = 'rm --purge --force hf/files/site'
    expect((await start(purge).ended).stderr).to.include('bucket minio-compatible files on')
    await machine('a').ok('bucket minio-compatible files on')
    await until('the gateway has the setting', () => mc(purge))
    expect(await mc('find hf/files')).to.equal('hf/files/tagged')
  })

  it('adds a user through a gateway whose machine does not lead, and shows all machines', async () => {
    const add = 'admin user add hf app app-secret'
    expect((await start(add).ended).stderr).to.include('User s3 is not allowed holdfast:ManageAccess')
    await machine('a').ok('policy attach admin s3')
    await mc(add)
    await mc('admin policy attach hf readwrite --user app')
    expect(await mc('admin user info hf app')).to.include('PolicyName: readwrite')
    expect(await mc('admin info hf')).to.include('3 drives online, 0 drives offline')
  })

  it('stops with the reason where Holdfast lacks a feature', async () => {
    for (const args of [
      'admin config get hf region',
      'replicate status hf/files',
      'cat --zip hf/files/a.zip/b',
      'watch hf',
    ]) {
      const { stdout, stderr } = await start(args).ended
      expect(stdout + stderr, args).to.match(/Holdfast does not implement|is not supported/)
    }
  })

  it('watches and mirrors a bucket while the leader fails', async () => {
    await untilHealth([200, 200, 200, 200, 200])
    await mc('ready --maintenance hf')
    const watch = start('watch hf/watched')
    start('mirror --watch --remove hf/watched copy')
    await until('both listen', async () => {
      await mc('cp site/a.html hf/watched/first')
      return watch.output().includes('s3:ObjectCreated:Put') && existsSync(machine.path('copy/first'))
    })
    await leader.kill()
    await untilHealth([200, 200, 200, 200, 412])
    await mc('cp --recursive site hf/watched')
    await mc('rm hf/watched/first')
    await until(
      'the mirror follows',
      () => existsSync(machine.path('copy/site/b c+.txt')) && !existsSync(machine.path('copy/first')),
    )
    await until('the delete is shown', () => watch.output().includes('s3:ObjectRemoved:Delete'))
    expect(watch.output()).to.include('site/b c+.txt').and.not.include('ERROR')
  })

  it('is not ready without a quorum, and is ready when a machine returns', async () => {
    await third.kill()
    await untilHealth([200, 503, 503, 503, 412])
    const ready = start('ready hf')
    await until('mc reports the outage', () => ready.output().includes('is not ready'))
    third.launch()
    expect((await ready.ended).code).to.equal(0)
    await mc('cp site/a.html hf/files/after')
  })
})
