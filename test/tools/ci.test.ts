/** `.ci/install` installs the programs that tests ask for by name. */

import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { expect } from 'chai'
import { filesOf } from '../../tools/suite/part.ts'
import { findTestFiles, stages } from '../../tools/suite/parts.ts'

/** Part of every Debian system, or needed by the script itself. */
const present = ['dpkg-deb', 'mkfifo', 'python3', 'setpriv']

/** The programs that the script demands for the gate, and for one further part. Nothing is installed. */
function expectedFor(part?: string): string[] {
  const functions = readFileSync('.ci/install', 'utf8').match(/^install_\w+\(\) \{$[^]*?^\}$/gm) ?? []
  const script = `
    ${functions.join('\n')}
    command_not_found_handle() { return 1; }
    expect() { printf '%s\\n' "\${@%:*}"; }
    PATH=/nonexistent
    install_for_gate; [ -z "$0" ] || install_for_parts "$0 "; true`
  return execFileSync('bash', ['--norc', '-c', script, part ?? ''], { encoding: 'utf8', stdio: 'pipe' }).split('\n')
}

/** Finds `requires('a', 'b')`, and `requires(name)` at the start of a loop over a list of names. */
function programsOf(source: string): string[] {
  const lists = source.matchAll(/requires\(((?:'[^']+'|\w+|, )+)|for \(const (\w+) of \[(.*)\].*\s+requires\(\2\)/g)
  return [...lists].flatMap(([, direct, , looped]) => (direct ?? looped ?? '').match(/(?<=')[\w-]+(?=')/g) ?? [])
}

describe('.ci/install', () => {
  it('installs each program that a test of the gate names in requires()', () => {
    const files = filesOf(stages.gate({ files: findTestFiles('.'), costs: {}, mochaArgs: [] }))
    // The tests of the tools contain made-up examples.
    const sources = files.filter((file) => !file.startsWith('tools/')).map((file) => `test/${file}.test.ts`)
    const programs = sources.flatMap((path) => programsOf(readFileSync(path, 'utf8')))
    expect(programs).to.include.members(['helm', 'minio'])
    expect([...present, ...expectedFor()]).to.include.members(programs)
  })

  it('installs each program that a long test names in requires()', () => {
    const files = readdirSync('test/long', { recursive: true, encoding: 'utf8' }).filter((one) => one.endsWith('.ts'))
    const needs = files.map((file) => ({ file, programs: programsOf(readFileSync(`test/long/${file}`, 'utf8')) }))
    const missing = needs.flatMap(({ file, programs }) => {
      const known = programs.length === 0 ? [] : [...present, ...expectedFor(`long/${file.replace('.test.ts', '')}`)]
      return programs.filter((program) => !known.includes(program)).map((program) => `${file}: ${program}`)
    })
    expect(needs.flatMap(({ programs }) => programs)).to.include.members(['aws', 'mc', 'unzip'])
    expect(missing).to.deep.equal([])
  })
})
