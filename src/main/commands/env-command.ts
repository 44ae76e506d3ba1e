/** `holdfast env`: prints the variables that point an S3 client at the cluster in a directory. It calls no node. */

import type { Command } from 'commander'
import type { ClusterAccess } from '../../cli/access/volume-key.ts'
import type { Surroundings } from '../../cli/context.ts'
import { readFlagFile } from '../../cli/flag-file.ts'
import { examples } from '../../cli/format.ts'
import { quoted } from '../../drills/schedule.ts'
import { containerProgram } from '../../drivers/process/container.ts'
import { isDnsName } from '../../model/endpoint/names.ts'
import { StoreError } from '../../model/errors.ts'
import { remoteEndpoint } from '../../server/endpoint/remote.ts'
import { clusterDirDefault, clusterFilePath, readClusterFile } from '../local/cluster-file.ts'
import { directorySecurity } from '../local/security-files.ts'
import { clientDirectory } from '../discovery/machine-server.ts'

interface EnvFlags {
  readonly dir?: string
  readonly json?: boolean
  readonly local?: boolean
}

/** The gateway accepts every region, but most clients refuse to sign without one. */
const region = 'us-east-1'

async function clientVariables(dir: string, isLocal = false, isRemote = false): Promise<Record<string, string>> {
  const { s3, security, public: published } = readClusterFile(dir) ?? {}
  if (!s3?.accessKeyId) {
    throw new StoreError(
      'NOT_FOUND',
      `no S3 gateway is recorded in ${clusterFilePath(dir)}: start the cluster, or give its directory with --dir`,
    )
  }
  const { openSavedState } = await import('../server/state-files.ts')
  const { servesInstalled } = await import('../certs/install.ts')
  const state = (await openSavedState(dir)).current
  const recorded = (!isLocal && (isRemote ? published?.linkUrl : published?.url)) || s3.endpoint
  const isInContainer = containerProgram() !== undefined
  const endpoint = isRemote && !published?.url ? remoteEndpoint(recorded, state, isInContainer) : recorded
  // AWS_CA_BUNDLE replaces the system's CAs, so it would break a certificate that the operator has brought.
  // The directory of --save keeps them, and an SDK calls BUCKET.NAME, which an installed certificate may not cover.
  const called = isRemote && isDnsName(new URL(endpoint).hostname) ? endpoint.replace('://', '://bucket.') : endpoint
  const hasOwnCertificate =
    state.options['tls-cert'] !== undefined ||
    ((await servesInstalled(dir, endpoint)) && (await servesInstalled(dir, called)))
  const needsCa = [endpoint, s3.endpoint].every((url) => url.startsWith('https:')) && !hasOwnCertificate
  const ca = needsCa && security !== undefined ? directorySecurity(dir, security).ca : undefined
  const isBundled = ca !== undefined && !isLocal && published?.mayBeProxy === true
  const trusted = isBundled ? (await import('../server/endpoint/ca-bundle.ts')).bundleWith(dir, ca) : ca
  return {
    AWS_ENDPOINT_URL: endpoint,
    AWS_ACCESS_KEY_ID: s3.accessKeyId,
    AWS_SECRET_ACCESS_KEY: s3.secretAccessKey,
    AWS_REGION: region,
    AWS_DEFAULT_REGION: region,
    ...(trusted !== undefined && { AWS_CA_BUNDLE: trusted }),
  }
}

/** `isRemote`: for a client on another machine, which a loopback address would not serve. */
export function variablesOf(flags: EnvFlags, isRemote = false): Promise<Record<string, string>> {
  return clientVariables(clientDirectory(flags, process.env) ?? clusterDirDefault, flags.local, isRemote)
}

/** For a gateway on another machine. Throws USAGE. */
export function clusterAccessOf(flags: EnvFlags): ClusterAccess {
  const dir = clientDirectory(flags, process.env) ?? clusterDirDefault
  const { clusterId = '', meta = [], security } = readClusterFile(dir) ?? {}
  const ca = security && directorySecurity(dir, security).ca
  if (ca === undefined) throw new StoreError('USAGE', `${dir} has no secure cluster: run the command on a server`)
  return { clusterId, meta: meta.map(({ address }) => address), ca: readFlagFile('the CA', ca) }
}

function shellLines(variables: Readonly<Record<string, string>>): string {
  const exports = Object.entries(variables).map(([name, value]) => `export ${name}=${quoted([value])}`)
  // A client would send the token of an earlier temporary key with this key, and be refused.
  return [...exports, 'unset AWS_SESSION_TOKEN'].join('\n')
}

export function addEnvCommand(program: Command, { stdout }: Surroundings): void {
  program
    .command('env')
    .description('print the S3 endpoint, the key for all buckets and the CA of the cluster in --dir, as shell exports')
    .option(
      '--dir <dir>',
      `directory of "holdfast up" or "holdfast server" (default: ${clusterDirDefault}, then the local server)`,
    )
    .option('--local', "name this machine's gateway in place of the public URL")
    .option('--json', 'print one JSON document on stdout')
    .addHelpText('after', examples('holdfast env', 'holdfast env --dir /var/lib/holdfast --json'))
    .action(async (flags: EnvFlags) => {
      const variables = await variablesOf(flags)
      stdout.write(`${flags.json === true ? JSON.stringify(variables) : shellLines(variables)}\n`)
    })
}
