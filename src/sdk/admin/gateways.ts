/** Implements `store.admin.gateways`. */

import { checkGatewayId, gatewayStates } from '../../model/gateways/gateways.ts'
import type { Env } from '../../ports/env.ts'
import { nameOf } from '../../wire/checks.ts'
import { type holdfast, v1 } from '../../wire/messages.ts'
import type { GatewaysAdmin, GatewayStatus } from '../api/gateway-types.ts'
import { pick } from '../call/required-fields.ts'
import { within } from '../call/scope.ts'
import { checkText } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { isInStatus } from '../call/existence.ts'

export function gatewayOf(gateway: holdfast.v1.GatewayStatus): GatewayStatus {
  return {
    ...pick(gateway, 'id', 'address'),
    state: nameOf(gateway.state, gatewayStates, 'state'),
    ...pick(gateway, 'sinceMs', 'version', 'reason'),
    ...(gateway.machine !== '' && pick(gateway, 'machine')),
  }
}

export function createGateways({ clock }: Env, meta: MetaCaller): GatewaysAdmin {
  return {
    list: (options = {}) =>
      within(clock, options, 'list gateways', async (signal) =>
        (await meta.call('status', {}, { signal })).gateways.map(gatewayOf),
      ),
    endpoints: (options = {}) =>
      within(
        clock,
        options,
        'find a gateway',
        async (signal) => (await meta.call('whoAmI', {}, { signal })).s3Endpoints,
      ),
    forget: (id, options = {}) =>
      within(clock, options, 'forget a gateway', async (signal) => {
        checkText(id, 'the gateway id')
        checkGatewayId(id)
        const existed = await isInStatus(meta, signal, ({ gateways }) => gateways.some((one) => one.id === id))
        await meta.call(
          'forgetGateway',
          { name: id },
          // An earlier attempt has removed it.
          { signal, afterUnknown: (error) => (error.code === 'NOT_FOUND' && existed ? new v1.Empty() : undefined) },
        )
      }),
  }
}
