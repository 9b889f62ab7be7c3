/** The progress of a slow step in opening a model, such as a download or a conversion. */
export interface ModelProgress {
  /** What is being done, such as "downloading owner/name: model.safetensors". */
  task: string
  /** The bytes done and in all. Absent while the amount of work is unknown. */
  bytes?: { done: number; total: number }
}

/** The options of any function that may download or convert a model. */
export interface FetchInit {
  signal: AbortSignal
  onProgress?: ((progress: ModelProgress) => void) | undefined
  /** Called for a problem that was worked around, such as a Hub that cannot be reached. */
  onWarning?: ((message: string) => void) | undefined
  /** The environment with HF_TOKEN, HF_ENDPOINT, HF_HOME, HF_HUB_CACHE and HF_HUB_OFFLINE. @default process.env */
  env?: NodeJS.ProcessEnv | undefined
}
