/** A slow step on the way to a model. */
export interface ModelProgress {
  /** Such as "downloading owner/name: model.safetensors". */
  task: string
  /** Absent while the amount of work is unknown. */
  bytes?: { done: number; total: number }
}

/** Options of whatever may download or convert a model. */
export interface FetchInit {
  signal: AbortSignal
  onProgress?: ((progress: ModelProgress) => void) | undefined
  /** Called for a problem that was worked around, such as a Hub that cannot be reached. */
  onWarning?: ((message: string) => void) | undefined
  /** Holds HF_TOKEN, HF_ENDPOINT, HF_HOME, HF_HUB_CACHE and HF_HUB_OFFLINE. @default process.env */
  env?: NodeJS.ProcessEnv | undefined
}
