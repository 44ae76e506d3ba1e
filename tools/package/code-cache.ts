/**
 * Runs a release on the loopback address, so that its programs save their code caches. After the installation only root
 * could save them. The run also shows that the release works with its own Node.js and dependencies.
 */

import { execFile, spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { chmodSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { type Architecture, commandOn, ownArchitecture } from './architecture.ts'

const servers = ['server', 'meta', 'storage', 's3', 'gatewayWorker']
const commands = [
  '--version',
  'status',
  'mb warm',
  'put .holdfast/cluster.json warm/a',
  'get warm/a copy',
  'cp copy warm/b',
  'cat warm/a',
  'stat warm/a',
  'ls warm',
  'rm warm/a',
]
const patienceMs = 180_000
const emulatedPatienceMs = 1_200_000

async function runPrograms(tree: string, home: string, architecture: Architecture): Promise<void> {
  const holdfast = (words: string): [string, string[]] =>
    commandOn(architecture, join(tree, 'bin/holdfast'), words.split(' '))
  const timeout = architecture === ownArchitecture() ? patienceMs : emulatedPatienceMs
  const options = { cwd: home, env: { PATH: '/usr/bin:/bin', HOME: home }, timeout }
  const flags = `--init --json --machine builder --listen 127.0.0.1 --port ${randomInt(2000, 6000)} --gateway-workers 2`
  const server = spawn(...holdfast(`server ${flags}`), options)
  const ended = once(server, 'close')
  let log = ''
  let isReady = false
  server.stderr.on('data', (piece: Buffer) => (log = (log + piece.toString()).slice(-4000)))
  server.stdout.on('data', () => (isReady = true))
  const until = async (holds: () => boolean, what: string): Promise<void> => {
    while (!holds()) {
      if ((server.exitCode ?? server.signalCode) !== null) throw new Error(`the release did not ${what}:\n${log}`)
      await sleep(100)
    }
  }
  try {
    await until(() => isReady, 'start')
    for (const command of commands) await promisify(execFile)(...holdfast(command), options)
    for (const name of servers) {
      await until(() => existsSync(join(tree, `dist/bundle/${name}.flags.cache`)), `save the code cache of ${name}`)
    }
  } finally {
    server.kill()
    await ended
  }
}

export async function warmCodeCache(
  tree: string,
  architecture: Architecture = ownArchitecture(),
  attempts = 3,
): Promise<void> {
  const home = mkdtempSync(join(tmpdir(), 'holdfast-warm-'))
  try {
    await runPrograms(tree, home, architecture)
  } catch (error) {
    if (attempts === 1 || !/is taken|EADDRINUSE/.test(String(error))) throw error
    await warmCodeCache(tree, architecture, attempts - 1)
  } finally {
    rmSync(home, { recursive: true, force: true })
  }
  for (const name of readdirSync(join(tree, 'dist/bundle'))) chmodSync(join(tree, 'dist/bundle', name), 0o644)
}
