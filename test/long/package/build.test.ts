/** What `npm run package` makes for a user who is not root. Nothing is installed. */

import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect } from 'chai'
import { warmCodeCache } from '../../../tools/package/code-cache.ts'
import { nodeDirectory, packageNeeds } from '../../support/package/packages.ts'
import { requires } from '../../support/requires.ts'

requires(...packageNeeds).describe('npm run package', () => {
  let out = ''
  let tree = ''

  async function shell(script: string, ...args: readonly string[]): Promise<string> {
    const options = { cwd: out, env: { PATH: process.env['PATH'], HOME: out, tree }, maxBuffer: 2 ** 24 }
    return (await promisify(execFile)('sh', ['-ec', script, 'sh', ...args], options)).stdout
  }

  before(async () => {
    out = mkdtempSync(join(tmpdir(), 'holdfast-package-'))
    tree = join(out, 'another place')
    const asUser = process.geteuid?.() === 0 ? 'unshare --map-user=1000 --map-group=1000' : ''
    const command = [process.execPath, realpathSync('dist/tools/package.js'), '--node', nodeDirectory]
    await shell(`umask 077; ${asUser} "$@" --out . --compression fast`, ...command)
    await shell('mkdir "$tree"; tar -xf *.tar.gz --strip-components=1 -C "$tree"')
  })
  after(() => rmSync(out, { recursive: true, force: true }))

  it('gives every file to root, and lets every user read it', async () => {
    const entries = (await shell('tar -tvf *.tar.gz; dpkg-deb --contents *.deb')).trim().split('\n')
    expect(entries.length).to.be.greaterThan(1000)
    expect(entries.filter((one) => !/^([d-]rwxr-xr-x|-rw-r--r--) (0\/0|root\/root) /.test(one))).to.deep.equal([])
  })

  it('has the production dependencies with their licences, and each of them loads', async () => {
    const manifest = JSON.parse(readFileSync('package.json', 'utf8')) as Record<string, object>
    const names = Object.keys({ ...manifest['dependencies'], ...manifest['optionalDependencies'] })
    const load = 'for (const name of process.argv.slice(1)) await import(name)'
    await shell(
      `cd "$tree"; [ ! -e node_modules/mocha ]; node/bin/node --input-type=module -e '${load}' "$@"`,
      ...names,
    )
    const licences = readFileSync(join(tree, 'licences.txt'), 'utf8')
    const expected = [
      ...names.map((name) => `== ${name} `),
      'Node.js contributors',
      'LevelDB Authors',
      readFileSync('node_modules/preact/LICENSE', 'utf8'),
    ]
    expect(expected.filter((text) => !licences.includes(text))).to.deep.equal([])
  })

  requires('strace').it("has root certificates, and opens none of the builder's paths", async () => {
    const script = 'tls.createSecureContext(); tls.getCACertificates("system"); tls.getCACertificates().length'
    expect(Number(await shell('strace -f -e trace=file -o trace "$tree/node/bin/node" -p "$1"', script))).to.be.above(
      50,
    )
    const trace = readFileSync(join(out, 'trace'), 'utf8')
    expect(trace).to.include('"/etc/ssl/openssl.cnf"').and.include('"/etc/ssl/certs"').and.not.include(nodeDirectory)
    // A code cache holds its script's former name, which V8 replaces when it loads the cache.
    const search = 'grep -rlF --exclude "*.cache" -e "$1" -e "$2" -e "$PWD" "$tree" || [ $? = 1 ]'
    expect(await shell(search, realpathSync(nodeDirectory), `${process.cwd()}/dist/`)).to.equal('')
  })

  it('has code caches that V8 accepts at another path', async () => {
    // A process replaces a cache that V8 has rejected, at the latest when it ends.
    const list = async (): Promise<string[]> =>
      (await shell('cd "$tree"/dist/bundle; stat -c "%n %y" *.cache')).split('\n')
    const shipped = await list()
    expect(shipped.join()).to.include('meta.flags.cache').and.include('status.cache')
    await warmCodeCache(tree)
    expect(await list()).to.include.members(shipped)
  })

  requires('lintian').it('gets no error and no warning from lintian', async () => {
    const tags = await shell('lintian --tag-display-limit 0 --fail-on error,warning *.deb || echo "exit code $?"')
    expect(tags).to.equal('')
  })
})
