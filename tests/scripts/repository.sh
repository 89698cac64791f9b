#!/bin/bash
# repository.sh DIRECTORY PASSWORD: creates an empty restic repository whose key is cheap to derive. With a key from
# `restic init`, every start of restic takes half a second of processor time.
set -euo pipefail
directory=$1 password=$2
hex() { basenc --base16 --wrap 0; }
bytes() { basenc --base16 --decode <<<"$1"; }
text() { bytes "$1" | base64 --wrap 0; }

salt=$(head -c 64 /dev/urandom | hex)
keys=$(openssl kdf -binary -keylen 64 -kdfopt "pass:$password" -kdfopt "hexsalt:$salt" \
    -kdfopt n:2 -kdfopt r:1 -kdfopt p:1 SCRYPT | hex)
# The keys of the password also serve as the master keys.
cipher=${keys:0:64} k=${keys:64:32} r=${keys:96:32}

# Prints the standard input in restic's format, as hexadecimal digits: a nonce, AES-256-CTR, and Poly1305-AES.
encrypt() {
    local nonce data mask
    nonce=$(head -c 16 /dev/urandom | hex)
    data=$(openssl enc -aes-256-ctr -K "$cipher" -iv "$nonce" | hex)
    mask=$(bytes "$nonce" | openssl enc -aes-128-ecb -nopad -K "$k" | hex)
    echo "$nonce$data$(bytes "$data" | openssl mac -macopt "hexkey:$r$mask" POLY1305)"
}

mkdir -p "$directory"/{data,index,keys,locks,snapshots}
master=$(printf '{"mac":{"k":"%s","r":"%s"},"encrypt":"%s"}' "$(text "$k")" "$(text "$r")" "$(text "$cipher")" | encrypt)
key=$(printf '{"kdf":"scrypt","N":2,"r":1,"p":1,"salt":"%s","data":"%s"}' "$(text "$salt")" "$(text "$master")")
echo "$key" >"$directory/keys/$(sha256sum <<<"$key" | cut -c -64)"
config=$(printf '{"version":2,"id":"%s","chunker_polynomial":"25b468838dcb75"}' "$(openssl rand -hex 32)" | encrypt)
bytes "$config" >"$directory/config"
