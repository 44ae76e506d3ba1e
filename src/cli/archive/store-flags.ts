/** The flags that say how to reach the store of an archive. */

import type { Command } from 'commander'

export interface StoreFlags {
  readonly awsProfile?: string | undefined
  readonly remoteCa?: string | undefined
}

export function withStoreFlags(command: Command): Command {
  return command
    .option('--aws-profile <name>', "AWS profile with the store's key (default: AWS_ACCESS_KEY_ID, then AWS_PROFILE)")
    .option('--remote-ca <file>', "CA of the store's certificate (default: the system's)")
}
