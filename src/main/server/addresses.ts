/** Chooses the addresses and ports of a machine. */

import { createSocket } from 'node:dgram'
import { lookup } from 'node:dns/promises'
import { isIP, isIPv6 } from 'node:net'
import { networkInterfaces } from 'node:os'
import { shellWord } from '../../base/shell-word.ts'
import type { ConfigValues } from '../../config/values.ts'
import { claimedAddress } from '../../drivers/address/unit-socket.ts'
import { hostName } from '../../drivers/system/machine-id.ts'
import { defaultPorts, hostOf, isLoopbackHost, withoutBrackets } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import { type AddressFacts, type AddressSource, successorsOf } from '../../server/enrollment/own-address.ts'
import type { ServerSettings } from './settings.ts'
import { endpointHosts, webPortOffsets } from '../../model/endpoint/setting.ts'
import { enrollmentLimits } from '../../model/enrollment/machines.ts'

const loopback = '127.0.0.1'
/** Bridges of container and VM managers. Other machines do not reach their addresses. */
const localBridge = /^(docker\d|br-[0-9a-f]{12}|virbr\d|lxcbr\d|lxdbr\d|podman\d|cni\d)/

/** Where a machine is. Hosts have no brackets. */
export interface Place {
  /** The address at which the other machines reach this one. */
  readonly host: string
  readonly port: number
}

export interface Addresses extends Place {
  /** What the meta and storage nodes listen on. */
  readonly nodeListen: string
  /** What S3 and the console listen on. */
  readonly webListen: string
  /** The host in the URLs of S3 and the console. */
  readonly webHost: string
  /** Names for their certificate, besides those that it always has. */
  readonly webNames: readonly string[]
  readonly s3Port: number
  readonly consolePort: number
}

export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || host === '::'
}

/** The address at which this machine reaches its own port on `listen`. */
export function localHost(listen: string): string {
  return isWildcard(listen) ? loopback : listen
}

/** The addresses at which other machines may reach this one. IPv6 counts only where there is no IPv4. */
export function ownAddresses(
  interfaces: ReturnType<typeof networkInterfaces> = networkInterfaces(),
  floating: string | undefined = claimedAddress(),
): string[] {
  const all = Object.entries(interfaces)
    .flatMap(([name, addresses = []]) => (localBridge.test(name) ? [] : addresses))
    .filter(({ internal, address }) => !internal && address !== floating && !/^(169\.254\.|fe80:)/.test(address))
  const version4 = all.filter(({ family }) => family === 'IPv4')
  return (version4.length > 0 ? version4 : all).map(({ address }) => address)
}

function hasAddress(host: string): boolean {
  return Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === host))
}

/** The source address of the route to `address`. Connecting a UDP socket sends nothing. */
async function sourceTowards(address: string): Promise<string> {
  try {
    const target = await lookup(withoutBrackets(hostOf(address)))
    const socket = createSocket(target.family === 6 ? 'udp6' : 'udp4')
    return await new Promise<string>((resolve, reject) => {
      socket.once('error', reject).once('connect', () => resolve(socket.address().address))
      socket.connect(defaultPorts.meta, target.address)
    }).finally(() => socket.close())
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    const cause = code === 'ENOTFOUND' || code === 'EAI_AGAIN' ? 'the name does not resolve' : 'there is no route to it'
    throw new StoreError('UNAVAILABLE', `cannot reach --join ${address}: ${cause}`, {
      cause: error,
      outcome: 'definite',
    })
  }
}

/** The host that the options name for the nodes, if any. A single process keeps its nodes on loopback. */
function askedHost({ single, start, listen, advertise }: ServerSettings, before?: Place): string | undefined {
  const specific = listen === undefined || isWildcard(listen) ? undefined : listen
  const isClosed = single && (before === undefined ? start !== 'join' : isLoopbackHost(before.host))
  if (!isClosed) return advertise ?? specific
  return before?.host ?? (specific !== undefined && isLoopbackHost(specific) ? specific : loopback)
}

/** The place of a machine that has none yet. Throws USAGE if it has several addresses to choose from. */
export async function choosePlace(settings: ServerSettings, own: readonly string[] = ownAddresses()): Promise<Place> {
  const port = settings.port ?? defaultPorts.meta
  const host = askedHost(settings) ?? (settings.join && (await sourceTowards(settings.join)))
  if (host !== undefined) return { host, port }
  if (own.length <= 1) return { host: own[0] ?? loopback, port }
  const advice = 'name the one at which the other machines reach it with --advertise'
  throw new StoreError('USAGE', `this machine has several addresses (${own.join(', ')}): ${advice}`)
}

function isAbsent(host: string): boolean {
  return isIP(host) !== 0 && !isLoopbackHost(host) && !isWildcard(host) && !hasAddress(host)
}

async function addressFacts(
  settings: ServerSettings,
  ownBefore: AddressFacts['ownBefore'],
  before: Place,
): Promise<AddressFacts> {
  const { listen, advertise, join } = settings
  const own = ownAddresses()
  const routed = join !== undefined && isAbsent(before.host) ? await sourceTowards(join).catch(() => '') : ''
  return { isAbsent, own, ownBefore, hinted: [advertise, listen, routed].find((one) => own.includes(one ?? '')) }
}

/**
 * The place of a machine that has joined at `before`, and its settings. It follows an address that has changed, as with
 * DHCP, unless the command names that address. Throws USAGE if it has several to choose from.
 */
export async function keepPlace(
  asked: ServerSettings,
  { places: given }: ConfigValues,
  before: Place,
  ownBefore: AddressFacts['ownBefore'],
): Promise<{ readonly settings: ServerSettings; readonly place: Place }> {
  const facts = await addressFacts(asked, ownBefore, before)
  const follow = (host: string, source: AddressSource): string => {
    const successors = successorsOf(host, source, facts)
    if (successors.length <= 1) return successors[0] ?? host
    const problem = `this machine no longer has the address ${host}, and has several others (${successors.join(', ')})`
    const command = `holdfast server --data ${shellWord(asked.dir)} --advertise HOST`
    throw new StoreError('USAGE', `${problem}: run "${command}" with the one at which the other machines reach it`)
  }
  const followed: { listen?: string; advertise?: string } = {}
  for (const name of ['listen', 'advertise'] as const) {
    if (asked[name] !== undefined && given[name] === undefined) followed[name] = follow(asked[name], name)
  }
  const settings = { ...asked, ...followed, saved: { ...asked.saved, ...followed } }
  const host = askedHost(settings, before) ?? follow(before.host, 'chosen')
  return { settings, place: { host, port: settings.port ?? before.port } }
}

export function addressesOf(settings: ServerSettings, { host, port }: Place, own = ownAddresses()): Addresses {
  const isClosed = settings.single && isLoopbackHost(host)
  const everywhere = isIPv6(settings.advertise ?? host) ? '::' : '0.0.0.0'
  const webListen = settings.listen ?? (isLoopbackHost(host) && !isClosed ? host : everywhere)
  const webHost = settings.advertise ?? (isClosed && !isWildcard(webListen) ? webListen : host)
  const further = isWildcard(webListen) ? [hostName(), ...own.slice(0, 8)] : [webListen]
  const given = [...settings.s3Names, ...endpointHosts(settings.urls), webHost]
  // The names that were only found give way to those that were asked for.
  const fits = (name: string, at: number): boolean => at < enrollmentLimits.s3NamesMax || given.includes(name)
  return {
    host,
    port,
    nodeListen: isClosed ? host : webListen,
    webListen,
    webHost,
    webNames: [...new Set([...given, ...further])].filter((name) => name !== host).filter(fits),
    s3Port: settings.s3Port ?? port + webPortOffsets.s3,
    consolePort: port + webPortOffsets.console,
  }
}
