/** The manual's health command and the unit that feeds it, with only their paths changed. A script stands in for smartctl. */

import { spawnSync } from 'node:child_process'
import { chmodSync, cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { outcomeOf } from '../../src/core/health/check.ts'
import { requires } from '../support/requires.ts'

const manual = readFileSync('docs/operating/processes.md', 'utf8')
const unit = readFileSync('deploy/systemd/holdfast-smart@.service', 'utf8').replaceAll('%i', 's1')
const passed = 'echo "SMART overall-health self-assessment test result: PASSED"'
/** As in smartctl(8): the status is the one after the power mode, and 2 by default. */
const asleep = 'case "$2" in --nocheck=standby,*) exit "${2#*,}" ;; esac; exit 2'
const failing = /^suspect: \/dev\/disk\/by-id\/\S+: SMART reports a failing disk$/

let root: string

function local(text: string, pattern: RegExp): string {
  return (pattern.exec(text)?.[1] ?? expect.fail(`no ${pattern}`)).replace(/ \/(etc|run)\//g, ` ${root}/$1/`)
}

function run(command: string): string {
  const env = { PATH: `${root}:/usr/bin:/bin` }
  const { status, stdout } = spawnSync('/bin/sh', ['-c', command], { env, cwd: root, encoding: 'utf8' })
  return `${outcomeOf(status ?? undefined)}: ${stdout.trim()}`
}

const healthCommand = (): string => local(manual, /'health-command: (.*)'/)

/** One round of the unit, and then the health command. */
function check(smartctl: string): string {
  writeFileSync(join(root, 'smartctl'), `#!/bin/sh\n${smartctl}\n`, { mode: 0o755 })
  run(`umask ${local(unit, /^UMask=(.*)/m)}; ${local(unit, /^ExecStart=.*while (.*?);/m)}`)
  return run(healthCommand())
}

describe('the SMART health command', () => {
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'holdfast-smart-'))
    chmodSync(root, 0o755)
    run(`umask 022; mkdir -p run/${local(unit, /^RuntimeDirectory=(.*)/m)}`)
    mkdirSync(join(root, 'etc/holdfast'), { recursive: true })
    cpSync(local(manual, /^sudo install .*\/holdfast\/(deploy\S+)/m), join(root, 'holdfast-smart'))
    run(local(manual, /^(echo .*\.smart)$/m).replace('sudo ', ''))
  })
  afterEach(() => rmSync(root, { recursive: true }))

  for (const code of [8, 12, 16, 24, 216]) {
    it(`reports a failing disk for the exit code ${code}`, () => expect(check(`exit ${code}`)).to.match(failing))
  }

  it('passes a disk that is healthy, had errors in the past, or sleeps', () => {
    for (const script of [passed, `${passed}; exit 4`, `${passed}; exit 224`, 'echo SMART Health Status: OK', asleep]) {
      expect(check(script), script).to.match(/^fine/)
    }
  })

  it('gives the reason when smartctl has no result', () => {
    for (const code of [0, 1, 2, 4, 126, 127, 137]) {
      expect(check(`echo smartctl 7.3; echo; echo why; exit ${code}`)).to.match(/^unknown: .*exit code \d+\): why$/)
    }
  })

  it('reports one failing disk among others until it passes, also while it sleeps or does not answer', () => {
    writeFileSync(join(root, 'etc/holdfast/s1.smart'), '# two disks\n/dev/a\n\n-d sat /dev/b')
    for (const script of ['[ "$5" = /dev/b ] && exit 8; exit 2', 'exit 2', asleep]) {
      expect(check(script)).to.equal('suspect: -d sat /dev/b: SMART reports a failing disk')
    }
    expect(check(passed)).to.match(/^fine/)
  })

  it('says that the unit never ran, has stopped, or has no disk', () => {
    expect(run(healthCommand())).to.match(/^unknown: .*check the service/)
    check(passed)
    utimesSync(healthCommand().split(' ').at(-1) ?? '', 0, 0)
    expect(run(healthCommand())).to.match(/^unknown: .*check the service/)
    rmSync(join(root, 'etc/holdfast/s1.smart'))
    expect(check(passed)).to.match(/^unknown: .*lists no disk/)
  })

  requires('setpriv', { root: process.geteuid?.() === 0 }).it(
    "needs none of the rights that the node's unit drops",
    () => {
      check('exit 8')
      const sandbox = 'setpriv --no-new-privs --bounding-set=-all --reuid=65534 --regid=65534 --clear-groups'
      expect(run(`${sandbox} ${healthCommand()}`)).to.match(failing)
    },
  )
})
