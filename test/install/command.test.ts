/** The `holdfast` command of the package (bin/holdfast), and how docs and hints write it. */

import { spawnSync } from 'node:child_process'
import { cp, mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect } from 'chai'
import { packageVersion } from '../../src/main/process/package-version.ts'
import { typedCommand } from '../../src/main/process/typed-command.ts'
import { runCommand } from '../support/processes.ts'

/** Every line that matches, as `path: line`, in the files that users read or that hold messages. */
async function linesWith(pattern: RegExp): Promise<string[]> {
  const paths = (await readdir('.')).filter((name) => /\.(md|json|yml)$|^\.npmrc$/.test(name))
  for (const folder of ['bin', 'deploy', 'docs', 'src']) {
    const entries = await readdir(folder, { recursive: true, withFileTypes: true })
    paths.push(...entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name)))
  }
  const found = []
  for (const path of [...paths, 'bench/README.md']) {
    const lines = (await readFile(path, 'utf8')).split('\n')
    found.push(...lines.filter((line) => pattern.test(line)).map((line) => `${path}: ${line}`))
  }
  return found
}

describe('the holdfast command', () => {
  it('runs as a program and as an argument of node, and the built file still runs too', async () => {
    const expected = { code: 0, output: `${packageVersion()}\n` }
    expect(await runCommand('bin/holdfast', ['--version'])).to.deep.equal(expected)
    expect(await runCommand(process.execPath, ['bin/holdfast', '--version'])).to.deep.equal(expected)
    expect(await runCommand('dist/src/main/cli.js', ['--version'])).to.deep.equal(expected)
  })

  it('says that the program is not built when a package was made without its build script', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-unbuilt-'))
    try {
      for (const path of ['bin', 'package.json']) await cp(path, join(directory, path), { recursive: true })
      for (const command of ['status', 'storage']) {
        const { code, output } = await runCommand(join(directory, 'bin/holdfast'), [command])
        expect(code).to.equal(1)
        expect(output).to.match(/^holdfast: the program is not built: .*\n$/)
      }
    } finally {
      await rm(directory, { recursive: true })
    }
  })

  it('is written in hints so that it runs in another terminal', () => {
    expect(typedCommand(`/nowhere:${resolve('bin')}`)).to.equal('holdfast')
    expect(typedCommand('/nowhere')).to.equal('./bin/holdfast')
    const elsewhere = typedCommand('/nowhere', resolve('docs'))
    expect(spawnSync('sh', ['-c', `${elsewhere} --version`], { cwd: 'docs' }).status).to.equal(0)
  })

  it('is never fetched by name from a registry in a doc or a message', async () => {
    const fetching = /\b(npx|bunx|dlx|npm (exec|x|install|i|add))( +-[\w=-]*)* +holdfast(?![\w./-])/
    expect(await linesWith(fetching)).to.deep.equal([])
  })

  it('has a lock file and docs that name no registry', async () => {
    expect(await linesWith(/"resolved":|registry\.[a-z]+\.[a-z]+|\bregistry *= *http/)).to.deep.equal([])
  })

  it('turns off the install script of every dependency that has one', async () => {
    const { allowScripts } = JSON.parse(await readFile('package.json', 'utf8')) as { allowScripts: unknown }
    const { packages } = JSON.parse(await readFile('package-lock.json', 'utf8')) as {
      packages: Record<string, { hasInstallScript?: boolean }>
    }
    const scripted = Object.keys(packages).filter((path) => packages[path]?.hasInstallScript === true)
    expect(allowScripts).to.deep.equal(
      Object.fromEntries(scripted.map((path) => [path.split('node_modules/').at(-1), false])),
    )
  })
})
