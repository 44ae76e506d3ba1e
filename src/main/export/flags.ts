/** The flags of `holdfast export`, and which of them go together. */

import type { StoreFlags } from '../../cli/archive/store-flags.ts'
import { StoreError } from '../../model/errors.ts'

export interface ExportFlags extends StoreFlags {
  readonly disk?: readonly string[]
  readonly from?: string
  readonly into?: string
  readonly check?: boolean
  readonly at?: string
  readonly point?: string
  readonly backup?: string
  readonly masterKeyFile?: string
  readonly scratch?: string
  readonly json?: boolean
}

/** Throws USAGE. */
export function checkFlags(flags: ExportFlags): void {
  const { disk, from, into, check, at, point, backup, awsProfile, remoteCa, scratch } = flags
  const refuseIf = (isWrong: boolean, message: string): void => {
    if (isWrong) throw new StoreError('USAGE', message)
  }
  refuseIf((disk === undefined) === (from === undefined), 'export needs one source: --disk DIR..., or --from ARCHIVE')
  refuseIf((into === undefined) === (check !== true), 'export needs either --into DIR, or --check to write nothing')
  refuseIf(
    [into, scratch, ...(disk ?? [])].includes(''),
    'a directory has an empty name: check the variables of the command',
  )
  refuseIf(from !== undefined && backup !== undefined, '--backup needs --disk: an archive has its own metadata')
  refuseIf(
    from === undefined && (point ?? awsProfile ?? remoteCa) !== undefined,
    '--point, --aws-profile and --remote-ca need --from',
  )
  refuseIf(at !== undefined && point !== undefined, '--at and --point both choose the time: give only one')
}
