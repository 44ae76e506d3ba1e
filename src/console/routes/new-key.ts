/** Adds the endpoint, the CA and the folder of `user add --save` to a new key. All of it is in one response, and nothing is kept. */

import { buffer } from 'node:stream/consumers'
import { Readable } from 'node:stream'
import { type ClientFile, clientFiles } from '../../cli/access/client-files.ts'
import { isLoopbackHost } from '../../model/address.ts'
import { hostOfUrl } from '../../model/endpoint/setting.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { NewKey } from '../../sdk/api/access-types.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import { endpointOf } from '../objects/share.ts'
import { zipPieces } from '../objects/zip.ts'
import type { CreatedKey } from '../protocol.ts'
import type { Input } from './input.ts'
import { calling, type Context } from './route.ts'

type Client = NonNullable<CreatedKey['client']>

/** The gateway accepts every region, but most clients refuse to sign without one. */
const region = 'us-east-1'

async function settingsOf(context: Context, limits: CallLimits): Promise<Omit<Client, 'folder'>> {
  const { clients } = context.shared
  const recorded = await clients?.recorded()
  if (recorded !== undefined && !isLoopbackHost(hostOfUrl(recorded.endpoint)))
    return { ...recorded, isBrowserHost: false }
  // A server in a container knows only its loopback address, but the browser has reached it at a better one.
  const endpoint = await endpointOf(context, limits)
  if (endpoint === undefined) throw new StoreError('NOT_FOUND', 'no S3 gateway is up: start one with "holdfast s3"')
  if (recorded !== undefined) return { ...recorded, endpoint, isBrowserHost: !isLoopbackHost(hostOfUrl(endpoint)) }
  return {
    endpoint,
    region,
    ca: endpoint.startsWith('https:') ? clients?.clusterCa() : undefined,
    isBrowserHost: false,
  }
}

function zipOf(folder: string, files: readonly ClientFile[]): Promise<Buffer> {
  const modifiedMs = Date.now()
  const entries = files.map(({ name, content, mode }) => ({
    name: `${folder}/${name}`,
    size: content.length,
    modifiedMs,
    mode,
  }))
  return buffer(zipPieces(entries, (at) => Readable.from([files[at]?.content])))
}

async function clientOf(context: Context, key: NewKey, limits: CallLimits): Promise<Client> {
  const settings = await settingsOf(context, limits)
  const { endpoint, ca } = settings
  const publicCas = context.shared.clients?.publicCas() ?? ''
  const files = clientFiles({ user: key.name, key, endpoint, region: settings.region, ca, publicCas })
  const name = `holdfast-${key.name.replace(/[^\w-]/g, '_')}`
  return { ...settings, folder: { name, zip: (await zipOf(name, files)).toString('base64') } }
}

export function withClient(
  create: (store: Store, input: Input, limits: CallLimits) => Promise<NewKey>,
): ReturnType<typeof calling> {
  return (context) =>
    calling(async (store, input, limits): Promise<CreatedKey> => {
      const key = await create(store, input, limits)
      // The key exists now, and its secret cannot be asked for again. So no failure may take the answer's place.
      try {
        return { ...key, client: await clientOf(context, key, limits) }
      } catch (error) {
        return { ...key, clientError: asStoreError(error, 'find the endpoint').message }
      }
    })(context)
}
