/**
 * `holdfast cert install | uninstall`. Without --all they call no node, so an ACME client can renew while the server is down.
 *
 * Invariant: only a complete, matching and current pair replaces the installed one, and in one step.
 */

import { existsSync, lstatSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { isIP } from 'node:net'
import { dirname, join } from 'node:path'
import { runWithStore, type Surroundings } from '../../cli/context.ts'
import { plural, showName } from '../../cli/format.ts'
import type { Environment } from '../../config/environment.ts'
import { changeNames } from '../../drivers/fs/files.ts'
import { formatTime, hostsOf, validityOf, validityProblem } from '../../drivers/tls/identity.ts'
import { parseCertificates, parsePrivateKey, type Pem, pemBytesMax, readPem, refused } from '../../drivers/tls/pem.ts'
import { checkPair, hasName, readBundle } from '../../drivers/tls/web-certificate.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { findMachineServer } from '../discovery/machine-server.ts'
import { clusterDirDefault, readClusterFile } from '../local/cluster-file.ts'
import { securityFiles } from '../local/security-files.ts'
import { asOwnerOf } from '../process/owner.ts'
import { openSavedState } from '../server/state-files.ts'
import { writeFile } from './directory.ts'

export interface InstallFlags {
  readonly dir?: string
  readonly json?: boolean
  readonly all?: boolean
}

interface Bundle {
  /** The chain and the key. */
  readonly text: string
  readonly names: readonly string[]
  readonly notAfterMs: number
}

/** A CA whose clock is a little ahead must not fail the hook, which runs only once for each renewal. */
const skewMs = 60_000

function isServer(dir: string): boolean {
  return existsSync(join(dir, 'server.json'))
}

/**
 * The directory's owner gets the key, so another user's ./.holdfast is never used. In the image, it is a link that root
 * has made. With sudo, the machine's server comes before a trial in the working directory.
 */
function defaultDirectory(environment: Environment): string | undefined {
  const caller = process.geteuid?.() ?? 0
  const isTrusted = isServer(clusterDirDefault) && [0, caller].includes(lstatSync(clusterDirDefault).uid)
  const here = isTrusted ? clusterDirDefault : undefined
  return caller === 0 ? (findMachineServer(environment) ?? here) : (here ?? findMachineServer(environment))
}

/** A profile is ignored, because it names a cluster and not this machine. */
function serverDirectory(flags: InstallFlags, environment: Environment): string {
  const dir = flags.dir ?? defaultDirectory(environment)
  if (dir !== undefined && isServer(dir)) return dir
  const where = dir === undefined ? 'on this machine' : `in ${quote(dir)}`
  throw new StoreError('NOT_FOUND', `no server was found ${where}: use sudo, or give its data directory with --dir`)
}

async function readStdin(stdin: Surroundings['stdin']): Promise<Pem> {
  const name = 'the standard input'
  let text = ''
  for await (const piece of stdin) {
    text += Buffer.from(piece).toString()
    if (text.length > pemBytesMax) throw refused({ name }, 'is too long for a certificate')
  }
  return { name, text }
}

async function readSources(
  given: readonly string[],
  { environment = process.env, stdin }: Surroundings,
): Promise<[Pem, Pem]> {
  const lineage = environment['RENEWED_LINEAGE']
  const ofCertbot = lineage ? ['fullchain.pem', 'privkey.pem'].map((name) => join(lineage, name)) : []
  const [first, second, ...more] = given.length > 0 ? given : ofCertbot
  if (first === undefined || more.length > 0)
    throw new StoreError(
      'USAGE',
      'give the file of the chain and that of the key, one file with both, or "-" for stdin',
    )
  const read = (kind: string, source: string): Promise<Pem> =>
    source === '-' ? readStdin(stdin) : readPem(kind, source)
  const chain = await read('certificate', first)
  return [chain, second === undefined ? chain : await read('private key', second)]
}

/** Throws USAGE unless the pair is complete, matching and current. */
function bundleOf(chain: Pem, key: Pem): Bundle {
  const { leaf } = checkPair(chain, key)
  const { notBeforeMs, notAfterMs } = validityOf(leaf)
  const problem = validityProblem({ notBeforeMs: notBeforeMs - skewMs, notAfterMs }, Date.now())
  if (problem !== undefined) throw refused(chain, problem)
  if (!['rsa', 'ec'].includes(leaf.publicKey.asymmetricKeyType ?? '')) throw refused(chain, 'needs an RSA or ECDSA key')
  const names = hostsOf(leaf).filter((host) => isIP(host) === 0)
  if (names.length === 0) throw refused(chain, 'has no DNS name: for an IP address, start the server with --tls-cert')
  const text =
    parseCertificates(chain).join('') + parsePrivateKey(key).export({ type: 'pkcs8', format: 'pem' }).toString()
  return { text, names, notAfterMs }
}

async function checkTakesInstalled(dir: string): Promise<void> {
  if ((await openSavedState(dir)).current.options['tls-cert'] === undefined) return
  throw new StoreError(
    'CONDITION_FAILED',
    'this server has --tls-cert: replace those files, or repeat its --init or --join command without that option',
  )
}

async function installEverywhere(
  dir: string,
  bundle: Bundle,
  flags: InstallFlags,
  surroundings: Surroundings,
): Promise<void> {
  const { text, names, notAfterMs } = bundle
  // HOLDFAST_META may name another cluster, which must not get the key.
  const meta = readClusterFile(dir)?.meta.map(({ address }) => address) ?? []
  if (meta.length === 0)
    throw new StoreError('UNAVAILABLE', 'this server has not run yet: start it, and repeat the command')
  await runWithStore(surroundings, { ...flags, dir, meta: meta.join(',') }, async (run) => {
    const { machines, failures } = await run.store.admin.endpoint.installCertificate(text, run.limits)
    const file = securityFiles(dir).installedCertificate
    const line = `installed the certificate for ${showName(names.join(', '))} on ${plural(machines.length, 'running server')}, valid until ${formatTime(notAfterMs)}`
    run.result({ file, names, notAfterMs, machines, failures }, line)
    if (failures.length === 0) return
    throw new StoreError('UNAVAILABLE', `not installed everywhere: ${failures.join('; ')}: repeat the command later`, {
      outcome: 'definite',
    })
  })
}

export async function runInstall(
  files: readonly string[],
  flags: InstallFlags,
  surroundings: Surroundings,
): Promise<void> {
  const dir = serverDirectory(flags, surroundings.environment ?? process.env)
  await checkTakesInstalled(dir)
  const bundle = bundleOf(...(await readSources(files, surroundings)))
  const { text, names, notAfterMs } = bundle
  const file = securityFiles(dir).installedCertificate
  // This machine gets it also while the cluster is down.
  await asOwnerOf(dir, () => writeFile(file, text, true))
  if (flags.all === true) return installEverywhere(dir, bundle, flags, surroundings)
  const line = `installed the certificate for ${showName(names.join(', '))} as ${showName(file)}, valid until ${formatTime(notAfterMs)}; a running server uses it within seconds`
  surroundings.stdout.write(`${flags.json === true ? JSON.stringify({ file, names, notAfterMs }) : line}\n`)
}

/** The action of a server for `cert install --all`. Resolves to the reason of a refusal, or to an empty text. */
export async function installSent(dir: string, text: string): Promise<string> {
  try {
    await checkTakesInstalled(dir)
    const sent = { name: 'the certificate', text }
    await writeFile(securityFiles(dir).installedCertificate, bundleOf(sent, sent).text, true)
    return ''
  } catch (error) {
    return asStoreError(error, 'install the certificate').message
  }
}

export async function runUninstall(
  flags: InstallFlags,
  { environment = process.env, stdout }: Surroundings,
): Promise<void> {
  const dir = serverDirectory(flags, environment)
  const file = securityFiles(dir).installedCertificate
  const removed = existsSync(file)
  await asOwnerOf(dir, () => changeNames(dirname(file), () => rm(file, { force: true })))
  const line = removed
    ? "removed the installed certificate; clients must now trust the cluster's CA"
    : 'no certificate is installed'
  stdout.write(`${flags.json === true ? JSON.stringify({ file, removed }) : line}\n`)
}

/** Whether the server in `dir` answers a request for `url` with its installed certificate. */
export async function servesInstalled(dir: string, url: string): Promise<boolean> {
  const installed = await readBundle(securityFiles(dir).installedCertificate).catch(() => undefined)
  return installed !== undefined && hasName(installed, new URL(url).hostname)
}
