/** When a process runs the bundle, and what it does with its code cache. */

import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { expect } from 'chai'
import type { Command } from 'commander'
import { createProgram } from '../../src/cli/cli.ts'
import type { Surroundings } from '../../src/cli/context.ts'
import { isObjectCommand } from '../../src/cli/object-commands.ts'
import { addMainCommands } from '../../src/main/commands/all.ts'
import { addRunningCommand } from '../../src/main/commands/running.ts'
import { packageVersion } from '../../src/main/process/package-version.ts'

describe('the bundle', () => {
  const version = `${packageVersion()}\n`
  let root = ''
  let cache = ''

  function holdfast(args: readonly string[], NODE_OPTIONS = '', entry = 'bin/holdfast'): string {
    const options = { cwd: root, env: { ...process.env, NODE_OPTIONS }, encoding: 'utf8' } as const
    const { stdout, stderr } = spawnSync(process.execPath, [entry, ...args], options)
    return stdout + stderr
  }

  // A copy of the build whose modules only say that they ran.
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'holdfast-bundle-'))
    cache = join(root, 'dist/bundle/cli.cache')
    const modules = ['main/cli.js', 'main/launch', 'cli/object-commands.js', 'drivers/process']
    const built = ['.tsbuildinfo', 'bundle', ...modules.map((name) => `src/${name}`)]
    for (const path of ['bin', 'package.json', ...built.map((name) => `dist/${name}`)]) {
      cpSync(path, join(root, path), { recursive: true, filter: (name) => !name.includes('.cache') })
    }
    writeFileSync(join(root, 'dist/src/main/launch/programs.js'), "export const cli = () => console.log('modules')")
  })

  afterEach(() => rmSync(root, { recursive: true }))

  it('runs after a build and in a package, but not after the compiler has produced other code', () => {
    const both = (): string[] => [holdfast(['--version']), holdfast(['--version'], '', 'dist/src/main/cli.js')]
    expect(both(), 'run "npm run build" first').to.deep.equal([version, version])
    writeFileSync(join(root, 'dist/.tsbuildinfo'), ' ', { flag: 'a' })
    expect(both()).to.deep.equal(['modules\n', 'modules\n'])
    rmSync(join(root, 'dist/.tsbuildinfo'))
    expect(holdfast(['--version'])).to.equal(version)
  })

  it('gives way to the modules for a preload and for source maps', () => {
    for (const option of ['--import=node:os', '-r node:os', '--enable-source-maps']) {
      expect(holdfast(['--version'], option), option).to.equal('modules\n')
    }
  })

  it('keeps a good cache, and replaces one that is damaged or cut short', () => {
    holdfast(['--version'])
    const [good, { ino }] = [readFileSync(cache), statSync(cache)]
    holdfast(['--version'])
    expect(statSync(cache).ino).to.equal(ino)
    for (const bad of [Buffer.from(good).fill(7, 5000, 50_000), good.subarray(0, 3)]) {
      writeFileSync(cache, bad)
      expect(holdfast(['--version'])).to.equal(version)
      expect(readFileSync(cache).equals(bad)).to.equal(false)
    }
  })

  it('keeps the cache of a process without V8 flags when one with flags starts', () => {
    holdfast(['--version'])
    const good = readFileSync(cache)
    expect(holdfast(['--version'], '--max-semi-space-size=32')).to.equal(version)
    expect(readFileSync(cache).equals(good)).to.equal(true)
  })

  it('replaces the cache of another release or build of Node.js with the same V8', () => {
    for (const change of [
      "Object.defineProperty(process.versions, 'node', { value: `${process.versions.node}0` })",
      "process.execPath = 'package.json'",
    ]) {
      holdfast(['--version'])
      const { ino } = statSync(cache)
      writeFileSync(join(root, 'other.mjs'), `${change}; await import('./dist/src/main/cli.js')`)
      expect(holdfast(['--version'], '', 'other.mjs')).to.equal(version)
      expect(statSync(cache).ino, change).not.to.equal(ino)
    }
  })

  it('ignores the cache of another bundle of the same length', () => {
    holdfast(['--help'])
    const path = join(root, 'dist/bundle/holdfast.js')
    writeFileSync(path, readFileSync(path, 'latin1').replace('Store and read data', 'STORE AND READ DATA'))
    expect(holdfast(['--help'])).to.include('STORE AND READ DATA')
  })

  it('leaves no file when it cannot save a cache, or for a misspelled command', () => {
    mkdirSync(cache)
    const before = readdirSync(join(root, 'dist/bundle'))
    expect(holdfast(['--version'])).to.equal(version)
    expect(holdfast(['lss'])).to.include('unknown command')
    expect(readdirSync(join(root, 'dist/bundle'))).to.deep.equal(before)
  })

  it('has exactly the object commands in its smaller file', async () => {
    const surroundings = { stdin: Readable.from([]) } as unknown as Surroundings
    const names = async (first: string): Promise<string[]> =>
      (await createProgram(surroundings, { version }, first)).commands.map((command) => command.name())
    expect(await names('ls')).to.have.members((await names('')).filter(isObjectCommand))
    expect(holdfast(['ls', '--help'])).to.match(/^Usage: holdfast ls\|list /)
  })

  it('gives a command that starts without the others all its options and subcommands', async () => {
    const surroundings = { stdin: Readable.from([]) } as unknown as Surroundings
    const options = {
      version,
      extend: (program: Command) => addMainCommands(program, surroundings),
      addAlone: (program: Command, name: string) => addRunningCommand(program, surroundings, name),
    }
    const help = (command: Command): string => [command.helpInformation(), ...command.commands.map(help)].join()
    const helpOf = ({ commands }: Command, name: string): string[] =>
      commands.filter((one) => one.name() === name).map(help)
    const all = await createProgram(surroundings, options)
    for (const name of ['server', 'up', 'meta', 'witness', 'storage', 's3', 'nbd', 'replicator', 'console']) {
      const alone = await createProgram(surroundings, options, name)
      expect(helpOf(alone, name)).to.have.length(1).and.deep.equal(helpOf(all, name))
      expect(helpOf(alone, 'put')).to.deep.equal([])
    }
  })

  it('comes with the licences of its packages', () => {
    expect(readFileSync('dist/bundle/licences.txt', 'utf8')).to.match(/== @grpc\/grpc-js ==\s+Apache License/)
  })
})
