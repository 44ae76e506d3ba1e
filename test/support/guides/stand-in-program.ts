/** Runs on a machine as ssh, scp, systemctl or journalctl, and lets the test's process do the work (site.ts). */

import { connect } from 'node:net'
import { hostname } from 'node:os'
import { text } from 'node:stream/consumers'

export interface StandInCall {
  readonly machine: string
  readonly program: string
  readonly args: readonly string[]
  readonly cwd: string
  readonly isRoot: boolean
}

export interface Outcome {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

const [path = '', program = '', ...args] = process.argv.slice(2)
const call: StandInCall = { machine: hostname(), program, args, cwd: process.cwd(), isRoot: process.getuid?.() === 0 }
const { code, stdout, stderr } = JSON.parse(await text(connect(path).end(JSON.stringify(call)))) as Outcome
process.stdout.write(stdout)
process.stderr.write(stderr)
process.exitCode = code
