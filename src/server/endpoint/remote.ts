/** Chooses the S3 endpoint for a client on another machine, where the cluster has no public URL. */

import { addressOf } from '../../model/address.ts'
import type { ServerState } from '../start/state-file.ts'

/**
 * A `--single` server records a loopback endpoint, although it listens on the machine's address and has that in its
 * certificate. The endpoint stays if that address is in doubt. Other machines do not reach that of a container.
 */
export function remoteEndpoint(
  recorded: string,
  { options, addresses = [] }: Pick<ServerState, 'options' | 'addresses'>,
  isInContainer: boolean,
): string {
  const { single, listen = '0.0.0.0', advertise, 'tls-cert': certificate } = options
  const [own, other] = addresses
  if (single !== 'on' || isInContainer || (advertise ?? certificate ?? other) !== undefined || own === undefined)
    return recorded
  const isServed = listen === '::' || (listen === '0.0.0.0' && !own.includes(':'))
  return isServed
    ? recorded.replace(/(?<=\/\/)127\.0\.0\.1:(\d+)$/, (_, port: string) => addressOf(own, Number(port)))
    : recorded
}
