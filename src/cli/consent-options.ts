import { Option } from 'commander'

export const shareModelOption = (): Option =>
  new Option('--share-model', "Let the directory's model go to a wider audience than it had; asked at a terminal")

export const acceptExposureOption = (): Option =>
  new Option(
    '--accept-exposure',
    'Take part although stages, slices or a public run expose your data; asked at a terminal',
  )
