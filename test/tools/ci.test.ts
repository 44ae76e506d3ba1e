/** `.ci/run` installs the programs that the long tests of a slice ask for by name. */

import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { expect } from 'chai'

/** Part of every Debian system, or needed by `.ci/run` itself. */
const present = ['python3', 'setpriv']

/** The programs that the script demands for a slice with this one part. Nothing is installed. */
function expectedFor(part: string): string[] {
  const functions = readFileSync('.ci/run', 'utf8').match(/^install_for_\w+\(\) \{$[^]*?^\}$/gm) ?? []
  const script = `
    ${functions.join('\n')}
    command_not_found_handle() { return 1; }
    expect() { printf '%s\\n' "\${@%:*}"; }
    PATH=/nonexistent
    install_for_test; install_for_slice "$0 "; true`
  return execFileSync('bash', ['--norc', '-c', script, part], { encoding: 'utf8', stdio: 'pipe' }).split('\n')
}

/** Finds `requires('a', 'b')`, and `requires(name)` at the start of a loop over a list of names. */
function programsOf(source: string): string[] {
  const lists = source.matchAll(/requires\(((?:'[^']+'|\w+|, )+)|for \(const (\w+) of \[(.*)\].*\s+requires\(\2\)/g)
  return [...lists].flatMap(([, direct, , looped]) => (direct ?? looped ?? '').match(/(?<=')[\w-]+(?=')/g) ?? [])
}

describe('.ci/run', () => {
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
