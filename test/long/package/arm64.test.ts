/** The package for arm64, built on amd64 and run under qemu-user. The build downloads Node.js and the addons with npm. */

import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, readFileSync, readlinkSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { promisify } from 'node:util'
import { expect } from 'chai'
import { commandOn } from '../../../tools/package/architecture.ts'
import { filesBelow } from '../../../tools/package/files.ts'
import { releaseVersion } from '../../../tools/package/tree.ts'
import { withServer } from '../../support/package/temporary-server.ts'
import { portForUp, spawnProgram, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { testMachines, untilReady } from '../../support/server/machines.ts'
import { untilWitness, witnessToken } from '../../support/server/witness.ts'

const run = promisify(execFile)
const elfAarch64 = 0xb7

requires('dpkg-deb', 'qemu-aarch64', { amd64: process.arch === 'x64' }).describe('the package for arm64', () => {
  const name = `holdfast_${releaseVersion()}_arm64.deb`
  let out = ''
  let tree = ''
  let built: { stdout: string; stderr: string }

  async function emulated(script: string): Promise<string> {
    const options = { cwd: out, env: { PATH: `${tree}/bin:${tree}/node/bin:/usr/bin:/bin`, HOME: out, tree } }
    return (await run(...commandOn('arm64', 'sh', ['-ec', script]), options)).stdout
  }

  before(async function (this: Mocha.Context) {
    this.timeout(1_800_000)
    out = mkdtempSync(join(tmpdir(), 'holdfast-arm64-'))
    tree = join(out, 'root/usr/lib/holdfast')
    const options = ['--arch', 'arm64', '--compression', 'none', '--out', out]
    built = await run(process.execPath, ['dist/tools/package.js', ...options])
    await run('dpkg-deb', ['--extract', name, 'root'], { cwd: out })
  })
  after(() => rmSync(out, { recursive: true, force: true }))

  it('is named for arm64, and has only binaries for it', async () => {
    expect(built.stdout).to.equal(`${out}/${name}\n${out}/holdfast-${releaseVersion()}-linux-arm64.tar\n`)
    expect(built.stderr).to.include(`sudo apt install ./${name}\n`)
    expect((await run('dpkg-deb', ['--field', name, 'Architecture'], { cwd: out })).stdout).to.equal('arm64\n')
    const binaries = filesBelow(tree).flatMap((file) => {
      const content = readFileSync(join(tree, file))
      return content.toString('latin1', 0, 4) === '\x7fELF' ? [[basename(file), content.readUInt16LE(18)]] : []
    })
    const addons = ['crc32', 'xxhash', 'ffi-rs'].map((addon) => `${addon}.linux-arm64-gnu.node`)
    const expected = ['node', 'classic-level.armv8.node', ...addons]
    expect(binaries).to.have.deep.members(expected.map((file) => [file, elfAarch64]))
  })

  it('loads each addon', async () => {
    const script = `
      for (const name of ['level', '@node-rs/xxhash', '@yuuang/ffi-rs-linux-arm64-gnu']) require(name)
      console.log(process.arch, require('@node-rs/crc32').crc32c('123456789').toString(16))`
    expect(await emulated(`cd "$tree"; node --input-type=commonjs -e "${script}"`)).to.equal('arm64 e3069283\n')
  })

  it('stores an object, reads it after a restart, and accepts its code caches', async () => {
    // A process replaces a cache that V8 has rejected.
    const caches = async (): Promise<string[]> =>
      (await emulated('cd "$tree"/dist/bundle; stat -c "%n %y" *.cache')).split('\n')
    const shipped = await caches()
    expect(shipped.join()).to.include('storage.flags.cache').and.include('put.cache')
    const content = randomBytes(9 * 2 ** 20)
    writeFileSync(join(out, 'sent'), content)
    const port = portForUp()
    await emulated(withServer(`--init --port ${port}`, 'holdfast mb photos; holdfast put sent photos/a'))
    await emulated(withServer(`--port ${port}`, 'holdfast get photos/a received'))
    expect(readFileSync(join(out, 'received')).equals(content)).to.equal(true)
    expect(await caches()).to.include.members(shipped)
  })

  describe('beside two servers for amd64', () => {
    const machine = testMachines()

    it('runs a witness that keeps the quorum', async () => {
      const [a, b, witness] = [machine('a'), machine('b'), machine('pi')]
      await a.start(['--init'])
      await b.start(a.joinFlags())
      const place = ['--data', witness.dir, '--machine', 'pi', '--listen', witness.host, '--port', String(witness.port)]
      const words = ['server', ...place, ...a.joinFlags(await witnessToken(a))]
      const env = { PATH: `${tree}/bin:${tree}/node/bin:/usr/bin:/bin` }
      await untilReady(witness.adopt(spawnProgram(...commandOn('arm64', `${tree}/bin/holdfast`, words), { env })))
      await untilWitness(a, 'pi')
      expect(readlinkSync(`/proc/${witness.file.witness?.pid}/exe`)).to.include('aarch64')
      await a.kill()
      await until('the other server writes', () => b.ok('mb alone'))
      expect((await b.s3('PUT', '/alone/a', 'text')).status).to.equal(200)
      expect(await emulated(`holdfast status --dir ${witness.dir}`)).to.include('votes, and hears the leader')
    })
  })
})
