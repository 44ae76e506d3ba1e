/** Connects a machine's part in a rolling upgrade to its real processes. */

import { get as httpGet } from 'node:http'
import { get as httpsGet } from 'node:https'
import { launchedVariable } from '../../../config/environment.ts'
import { firstRegion, RequestSigner } from '../../../core/s3/client/request.ts'
import { nodeCrypto } from '../../../drivers/system/crypto.ts'
import { createNodeEntropy } from '../../../drivers/system/entropy.ts'
import { rollLimits, rollProbe } from '../../../model/releases/release.ts'
import type { Env } from '../../../ports/env.ts'
import type { FaultTargets } from '../../../server/drills/machine-faults.ts'
import { MachineReleases } from '../../../server/releases/machine-releases.ts'
import { readAdminKey, securityFiles } from '../../local/security-files.ts'
import { exitProcess } from '../../process/exit.ts'
import type { Supervisor } from '../../supervisor/supervisor.ts'
import { localHost } from '../addresses.ts'
import { type Layout, s3Endpoint } from '../child-arguments.ts'
import { hasReleaseTrees, installedReleases, releaseFiles, runningRelease } from './installed.ts'

/** `RestartForceExitStatus` of the unit. */
const restartCode = 75
const requestMs = 5000

interface Parts {
  readonly env: Pick<Env, 'clock' | 'tasks'>
  readonly layout: Layout
  readonly supervisor: Supervisor
  readonly say: (line: string) => void
}

/** Reads the roll's object through the S3 port. A refusal passes, because the key or the object may be gone. */
function gatewayProblem({ layout, env }: Parts): Promise<string> {
  const origin = s3Endpoint(layout, localHost(layout.addresses.webListen))
  const key = readAdminKey(securityFiles(layout.settings.dir).s3Key, 's3')
  const signed =
    key &&
    new RequestSigner(nodeCrypto, { origin }, key).sign(
      { method: 'GET', ...rollProbe },
      firstRegion({ origin }),
      env.clock.wallMs(),
    )
  // The peer is this machine, whose certificate may be the operator's, for other names.
  const options = {
    headers: { ...signed?.headers },
    agent: false,
    rejectUnauthorized: false,
    signal: AbortSignal.timeout(requestMs),
  }
  return new Promise((resolve) => {
    const failed = ({ message }: Error): void => resolve(`an S3 request failed: ${message}`)
    const get = layout.settings.s3Tls ? httpsGet : httpGet
    get(`${origin}/${rollProbe.bucket}/${rollProbe.key}`, options, (response) => {
      const { statusCode = 0 } = response
      response.on('error', failed).resume()
      response.on('end', () => resolve(statusCode < 500 ? '' : `an S3 request got the status ${statusCode}`))
    }).on('error', failed)
  })
}

function restart(): void {
  process.once('exit', () => void (process.exitCode = restartCode))
  // systemd limits only a stop that it has begun itself.
  setTimeout(exitProcess, rollLimits.stopMs, restartCode).unref()
  process.kill(process.pid, 'SIGTERM')
}

export function composeReleases(parts: Parts, nodes: Pick<FaultTargets, 'firstUnready'>): MachineReleases {
  const { env, layout, supervisor, say } = parts
  const isLaunched = process.env[launchedVariable] === String(process.pid)
  return new MachineReleases({
    env: { ...env, entropy: createNodeEntropy() },
    files: releaseFiles(layout.settings.dir),
    say,
    running: runningRelease,
    startedBy: isLaunched ? (hasReleaseTrees ? 'launcher' : 'restart') : 'none',
    installed: installedReleases,
    problem: async () => {
      const dead = supervisor.children.find(({ alive }) => !alive)
      if (dead !== undefined) return `a process has ended: see ${dead.logPath}`
      const unready = await nodes.firstUnready()
      if (unready !== undefined) return `${unready.role} node ${unready.id} is not ready`
      return supervisor.children.some(({ kind }) => kind === 'gateway') ? gatewayProblem(parts) : ''
    },
    restart,
  })
}
