import type { IncomingMessage } from 'node:http'
import { type ErrorCode, MurmurError, messageOf } from '../../core/errors.ts'
import { ConnectError } from '../../core/outbound/connect-error.ts'
import { formatHubName, type HubName } from './hub-name.ts'
import type { HubSettings } from './hub-settings.ts'

/** What an HTTP status other than success means for the user. */
export function refusal(settings: HubSettings, name: HubName, { statusCode, headers }: IncomingMessage): MurmurError {
  const { endpoint, token, profile } = settings
  const { repository, revision } = name
  const error = (code: ErrorCode, message: string) =>
    new MurmurError({ code, message, details: { model: repository, status: statusCode } })
  const source = profile ? 'HF_PROFILE' : 'HF_TOKEN or `hf auth login`'
  const access = token || profile ? `check that your token (${source}) may read it` : 'set HF_TOKEN'
  const reason = headers['x-error-code']
  if (reason === 'GatedRepo') {
    const page = `https://huggingface.co/${repository}`
    return error('MODEL_GATED', `The model ${repository} is gated: request access at ${page}, and ${access}`)
  }
  if (reason === 'RevisionNotFound') {
    return error('MODEL_MISSING', `The model ${repository} has no branch, tag or commit ${revision}`)
  }
  // The Hub answers 401 for unknown repositories too, so as not to reveal private ones.
  if ([401, 403, 404].includes(statusCode!)) {
    const missing = `Found no model ${formatHubName(name)} on this machine or on ${endpoint.host} (HTTP ${statusCode})`
    return error('MODEL_MISSING', `${missing}: check the name; if it is private or gated, ${access}`)
  }
  if (statusCode === 429) {
    const remedy = token ? 'try again later' : 'set HF_TOKEN, without which everyone at your address shares one limit'
    return error(
      'DOWNLOAD_FAILED',
      `Could not download ${formatHubName(name)} from ${endpoint.host} (HTTP 429, too many requests): ${remedy}`,
    )
  }
  return downloadFailed(settings, name, `HTTP ${statusCode}`)
}

export function downloadFailed({ endpoint }: HubSettings, name: HubName, cause: unknown): MurmurError {
  // A host with several addresses fails with one error for each, and no message of its own.
  const reason = messageOf(cause instanceof AggregateError ? cause.errors[0] : cause)
  const remedy = cause instanceof ConnectError ? cause.remedy : 'check the network, HTTPS_PROXY and HF_ENDPOINT'
  return new MurmurError({
    code: 'DOWNLOAD_FAILED',
    message: `Could not download ${formatHubName(name)} from ${endpoint.host} (${reason}): ${remedy}; the same command resumes`,
    details: { model: name.repository, reason },
    cause,
  })
}
