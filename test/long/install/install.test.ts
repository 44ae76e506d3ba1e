/**
 * Holdfast is packed and installed outside the checkout, as a new user does it, and then used. Needs npm, git and either a
 * registry or an npm cache that has the dependencies.
 */

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { cp, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { expect } from 'chai'
import { packageVersion } from '../../../src/main/process/package-version.ts'
import { content, sha256, sha256File } from '../../support/content.ts'
import { freePort, portForUp, until } from '../../support/processes.ts'

/** A user's shell has neither this checkout's tools on its PATH nor the variables of the npm that runs the tests. */
const env = {
  ...Object.fromEntries(
    Object.entries(process.env).filter(
      ([name]) => !/^(HOLDFAST_|npm_(?!config_(registry|cache|userconfig)$))/.test(name),
    ),
  ),
  PATH: (process.env['PATH'] ?? '')
    .split(':')
    .filter((directory) => !directory.includes('node_modules'))
    .join(':'),
  npm_config_prefer_offline: 'true',
  npm_config_audit: 'false',
}

/** Resolves to stdout; rejects with all output unless the exit code is 0. */
async function run(cwd: string, command: string, ...args: string[]): Promise<string> {
  try {
    return (await promisify(execFile)(command, args, { cwd, env, maxBuffer: 1 << 24 })).stdout
  } catch (error) {
    throw new Error(`${String(error)}${(error as { stdout?: string }).stdout ?? ''}`, { cause: error })
  }
}

const program = `import { connect, type PutResult, type Store } from 'holdfast'

const store: Store = await connect()
const stored: PutResult = await store.put('photos', 'note', 'from the SDK')
// @ts-expect-error The types are real, not any.
stored.size satisfies string
console.log(await (await store.get('photos', 'note')).text())
await store.close()
`

/** Uses `holdfast up`, `put`, `get` and the console from `cwd`, and calls `more` while the cluster runs. */
async function expectWorking(holdfast: string, cwd: string, more?: () => Promise<void>): Promise<void> {
  const ports = ['--port', String(portForUp()), '--console', String(await freePort())]
  const up = spawn(holdfast, ['up', '--meta', '1', '--storage', '3', ...ports], { cwd, env })
  const ended = once(up, 'close')
  let output = ''
  for (const stream of [up.stdout, up.stderr]) stream.on('data', (piece: Buffer) => (output += piece.toString()))
  try {
    await until('holdfast is ready', () => up.exitCode !== null || output.includes('holdfast is ready'))
    expect(up.exitCode, output).to.equal(null)
    const bytes = content(1, 5_000_000)
    await writeFile(join(cwd, 'in'), bytes)
    await run(cwd, holdfast, 'mb', 'photos')
    await run(cwd, holdfast, 'put', 'in', 'photos/file')
    await run(cwd, holdfast, 'get', 'photos/file', 'out')
    expect(await sha256File(join(cwd, 'out'))).to.equal(sha256(bytes))
    const page = `http://127.0.0.1:${ports[3]}/`
    expect(await (await fetch(page)).text()).to.contain('console.js')
    for (const path of ['console.js', 'console.css', 'api/state']) {
      expect((await fetch(page + path)).status, path).to.equal(200)
    }
    await more?.()
  } finally {
    up.kill('SIGINT')
    await ended
  }
}

/** Compiles a strict TypeScript program against the installed package and runs it. */
async function expectTypedSdk(project: string): Promise<void> {
  await writeFile(join(project, 'program.ts'), program)
  const flags = ['--strict', '--module', 'nodenext', '--target', 'es2023']
  await run(project, resolve('node_modules/.bin/tsc'), ...flags, 'program.ts')
  expect(await run(project, process.execPath, 'program.js')).to.equal('from the SDK\n')
}

describe('long: installing outside the checkout', () => {
  let directory = ''
  let repository = ''

  async function newProject(name: string): Promise<string> {
    const project = join(directory, name)
    await mkdir(project)
    await writeFile(join(project, 'package.json'), '{ "private": true, "type": "module" }')
    return project
  }

  async function clone(name: string): Promise<string> {
    await run(directory, 'git', 'clone', '--quiet', repository, name)
    return join(directory, name)
  }

  /** Installs the package that was packed last, globally and in a project. */
  async function expectWorkingPackage(name: string): Promise<void> {
    const tarball = join(directory, `holdfast-${packageVersion()}.tgz`)

    const prefix = join(directory, `global-${name}`)
    await run(directory, 'npm', 'install', '--global', '--prefix', prefix, '--ignore-scripts', tarball)
    const project = await newProject(`from-${name}`)
    await run(project, 'npm', 'install', '--ignore-scripts', tarball)
    await expectWorking(join(prefix, 'bin/holdfast'), project, async () => await expectTypedSdk(project))

    const files = await readdir(join(project, 'node_modules/holdfast'), { recursive: true })
    expect(files).to.include.members(['docs/operating/install.md', 'deploy/systemd/holdfast-meta.service'])
    const unwanted = /^(dist\/)?(test|tools|bench|src\/sim)\b|\.test\.|removed\.js|tsbuildinfo/
    expect(files.filter((path) => !path.startsWith('node_modules') && unwanted.test(path))).to.deep.equal([])
  }

  // A repository of the working tree, so that uncommitted changes are tested and the checkout's history does not matter.
  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-install-'))
    repository = join(directory, 'repository')
    const listed = await run('.', 'git', 'ls-files', '-z', '--cached', '--others', '--exclude-standard')
    for (const path of listed.split('\0').filter(existsSync)) await cp(path, join(repository, path))
    const author = ['-c', 'user.name=test', '-c', 'user.email=test@example.com', '-c', 'commit.gpgsign=false']
    await run(repository, 'git', 'init', '--quiet')
    await run(repository, 'git', 'add', '--all')
    await run(repository, 'git', ...author, 'commit', '--quiet', '--message', 'Working tree')
  })

  after(async () => {
    await rm(directory, { recursive: true, force: true })
  })

  it('npm pack in a fresh clone gives a package that works globally and in a project, with no stale files', async () => {
    const fresh = await clone('fresh')
    await mkdir(join(fresh, 'dist/src/main'), { recursive: true })
    await writeFile(join(fresh, 'dist/src/main/removed.js'), '')
    await run(fresh, 'npm', 'pack', '--pack-destination', directory)
    await rm(fresh, { recursive: true })
    await expectWorkingPackage('fresh')
  })

  it('npm install from git gives a working command, console and SDK', async () => {
    const project = await newProject('from-git')
    await run(project, 'npm', 'install', '--allow-git=root', `git+file://${repository}`)
    await expectWorking(join(project, 'node_modules/.bin/holdfast'), project, async () => await expectTypedSdk(project))
  })

  it('npm install -g from git works with --install-links, and without it works or names that flag', async () => {
    const prefix = join(directory, 'global-git')
    const install = ['install', '--global', '--prefix', prefix, '--allow-git=root', `git+file://${repository}`]
    await run(directory, 'npm', ...install).catch(async (error: unknown) => {
      expect(String(error)).to.contain('npm install -g --install-links')
      await run(directory, 'npm', ...install, '--install-links')
    })
    await expectWorking(join(prefix, 'bin/holdfast'), await newProject('beside-global'))
  })

  it('npm ci builds nothing, also without the build tools', async () => {
    const fresh = await clone('installed')
    await run(fresh, 'npm', 'ci', '--omit=dev')
    expect(await readdir(fresh))
      .to.include('node_modules')
      .and.not.include('dist')
  })

  it('npm pack of this build gives a package that works globally and in a project', async () => {
    const built = await clone('built')
    // Other tests replace the caches of the bundle meanwhile.
    await cp('dist', join(built, 'dist'), { recursive: true, filter: (path) => !/^dist\/bundle\/.*\.cache/.test(path) })
    // npm 10 runs `prepare`, which builds, even with --ignore-scripts.
    const manifest = JSON.parse(await readFile('package.json', 'utf8')) as { scripts: Record<string, string> }
    delete manifest.scripts['prepare']
    await writeFile(join(built, 'package.json'), JSON.stringify(manifest))
    await run(built, 'npm', 'pack', '--pack-destination', directory)
    await rm(built, { recursive: true })
    await expectWorkingPackage('built')
  })
})
