/** `holdfast share`: prints a presigned link. The link is computed here, so the gateway need not be reachable. */

import * as nodeCrypto from 'node:crypto'
import type { Command } from 'commander'
import {
  type CommonOptions,
  environmentOf,
  parseObject,
  parseTime,
  runWithStore,
  suggestBelow,
  type Surroundings,
  warn,
  withCommon,
} from '../../cli/context.ts'
import { checkedUtf8 } from '../../cli/data/local/names.ts'
import { versionIdOption } from '../../cli/data/versions.ts'
import { examples, showTime } from '../../cli/format.ts'
import { securityOfFlags } from '../../config/client-security.ts'
import { type Environment, s3EndpointVariable } from '../../config/environment.ts'
import type { Gateway } from '../../console/routes/route.ts'
import { StoreError } from '../../model/errors.ts'
import { checkKey } from '../../model/names.ts'
import { clusterDirDefault, readClusterFile } from '../local/cluster-file.ts'
import { clientDirectory } from '../discovery/machine-server.ts'

interface ShareFlags extends CommonOptions {
  readonly expires: string
  readonly endpoint?: string
  readonly versionId?: string
}

const weekMs = 7 * 86_400_000

/** The gateway that `holdfast up` runs in `dir`. With `meta`, only if the directory holds that cluster. */
export function gatewayIn(dir: string, meta: readonly string[] = []): Gateway | undefined {
  try {
    const { s3, single, public: published, meta: nodes = [] } = readClusterFile(dir) ?? {}
    if (s3 === undefined || !meta.every((address) => nodes.some((node) => node.address === address))) return undefined
    const endpoint = published?.linkUrl ?? s3.endpoint
    const lacksName = single && published?.url === '' && endpoint.includes('//127.0.0.1:')
    return {
      endpoint,
      ...(lacksName && { lacksName }),
      credentials: { accessKeyId: s3.accessKeyId, secretAccessKey: s3.secretAccessKey },
    }
  } catch {
    // The file of another user must not get in the way of an explicit endpoint.
    return undefined
  }
}

/** The gateway of the cluster at `meta`: from the flag, then the variable, then the directory. */
export function findGateway(
  meta: readonly string[],
  flags: { readonly dir?: string | undefined; readonly endpoint?: string | undefined },
  environment: Environment,
): Gateway | undefined {
  const local = gatewayIn(flags.dir ?? clusterDirDefault, meta)
  const endpoint = flags.endpoint ?? (environment[s3EndpointVariable] || local?.endpoint)
  return endpoint === undefined ? undefined : { ...local, endpoint }
}

async function share(surroundings: Surroundings, target: string, flags: ShareFlags): Promise<void> {
  const { meta, profile, versionId } = flags
  const name = parseObject(checkedUtf8(target))
  checkKey(name.key)
  const askedSeconds = Math.ceil(parseTime(flags.expires, '--expires', weekMs) / 1000)
  const [{ findConnection }, { linkSeconds, presignUrl }] = await Promise.all([
    import('../find-cluster.ts'),
    import('../../core/s3/signature/presign.ts'),
  ])
  const environment = environmentOf(surroundings)
  const dir = clientDirectory(flags, environment)
  const connection = findConnection({ meta, dir, profile, ...securityOfFlags(flags) }, environment)
  const gateway = findGateway(connection.meta, { ...flags, dir }, environment)
  let endpoint = gateway?.endpoint
  // Only a cluster with TLS can have a public URL.
  if (endpoint === undefined && connection.ca !== undefined && connection.credentials !== undefined) {
    await runWithStore(surroundings, flags, async (run) => {
      endpoint = (await run.store.admin.endpoint.url(run.limits)) || undefined
    })
  }
  if (endpoint === undefined) {
    const advice = `give --endpoint URL, set ${s3EndpointVariable}, or name one with "holdfast address set"`
    throw new StoreError('USAGE', `no S3 gateway is known: ${advice}`)
  }
  const credentials = connection.credentials ?? gateway?.credentials
  if (credentials === undefined) {
    throw new StoreError(
      'UNAUTHENTICATED',
      'a link is signed with an access key: set HOLDFAST_ACCESS_KEY and HOLDFAST_SECRET_KEY, or use a profile',
    )
  }
  let keyExpiresMs: number | undefined
  // A key without a CA may belong to a cluster without TLS, to which a client never sends one.
  if (connection.credentials === undefined || connection.ca !== undefined) {
    await runWithStore(surroundings, flags, async (run) => {
      await suggestBelow(run, name, 'use ls', () => run.store.head(name.bucket, name.key, { ...run.limits, versionId }))
      if (connection.credentials !== undefined) keyExpiresMs = (await run.store.access.whoAmI(run.limits)).expiresMs
    })
  }
  const nowMs = Date.now()
  const expiresSeconds = linkSeconds(askedSeconds, nowMs, keyExpiresMs)
  const query = versionId === undefined ? {} : { versionId }
  const url = presignUrl(nodeCrypto, { ...name, endpoint, query, credentials, nowMs, expiresSeconds })
  if (flags.endpoint === undefined && !environment[s3EndpointVariable] && gateway?.lacksName === true)
    warn(surroundings, 'the link works only on this machine: name its URL with "holdfast address set --url URL"')
  if (expiresSeconds < askedSeconds)
    warn(surroundings, `the link ends with your key, at ${showTime(nowMs + expiresSeconds * 1000)} UTC`)
  else if (credentials.sessionToken && keyExpiresMs === undefined)
    warn(surroundings, 'the link ends with your temporary key, whose expiry "holdfast whoami" shows')
  const result = { ...name, versionId, url, expiresMs: nowMs + expiresSeconds * 1000 }
  surroundings.stdout.write(`${flags.json === true ? JSON.stringify(result) : url}\n`)
}

export function addShareCommand(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('share <object>'))
    .description('print a link with which anyone can download bucket/name from the S3 gateway until it expires')
    .option('--expires <time>', 'how long the link works, at most 7d', '1h')
    .option('--endpoint <url>', `URL of the gateway (default: ${s3EndpointVariable}, then the cluster's public URL)`)
    .addOption(versionIdOption('link to this version, not to the current one'))
    .addHelpText(
      'after',
      examples(
        'holdfast share photos/cat.jpg',
        'holdfast share photos/cat.jpg --expires 7d --endpoint https://s3.example',
      ),
    )
    .action((target: string, flags: ShareFlags) => share(surroundings, target, flags))
}
