"""The JSON bodies of the four APIs as typed dictionaries, generated from their OpenAPI documents.

They are plain `dict`s at run time, so the fields that a newer server adds are kept.
"""
